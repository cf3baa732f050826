// A cron job calls this once a day, with CRON_SECRET as its bearer token.
import { edge, env } from '@/lib/edge'

export const maxDuration = 300

export async function GET(request: Request): Promise<Response> {
  const secret = process.env.CRON_SECRET
  const sent = request.headers.get('authorization')
  if (!secret || sent !== `Bearer ${secret}`) return new Response('unauthorized\n', { status: 401 })
  await edge.drainAll(env, 290_000)
  return new Response('drained\n')
}
