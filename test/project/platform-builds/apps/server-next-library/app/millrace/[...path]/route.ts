// Serves the HTTP API below /millrace. All other routes stay yours.
import { after } from 'next/server'
import { edge, env } from '@/lib/edge'

export const maxDuration = 300

const handler = (request: Request): Promise<Response> => edge.fetch(request, env, { waitUntil: after })

export {
  handler as GET,
  handler as POST,
  handler as PUT,
  handler as PATCH,
  handler as DELETE,
  handler as OPTIONS,
}
