import { countOf, overHttp } from '../../lib/ways.js'

export const fetchCache = 'force-cache'

/** The app's own request, while one of Millrace's is under way. */
export async function POST() {
  const [, response] = await Promise.all([countOf(overHttp, 'orders'), fetch(process.env.COUNTER_URL)])
  return new Response(await response.text())
}
