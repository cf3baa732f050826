import { createHmac } from 'node:crypto'
import { request } from 'undici'

export interface Event {
  type: string
  tenant: string
  data: unknown
}

export interface Endpoint {
  tenant: string
  url: string
  secret: string
}

/** Signs and posts an event. It checks no target, and logs no attempt. */
export async function postEvent(id: string, { type, data }: Event, { url, secret }: Endpoint): Promise<void> {
  const timestamp = String(Math.floor(Date.now() / 1000))
  const body = JSON.stringify({ type, timestamp: new Date(), data })
  const signature = createHmac('sha256', secret).update(`${id}.${timestamp}.${body}`).digest('base64')
  const headers = {
    'content-type': 'application/json',
    'webhook-id': id,
    'webhook-timestamp': timestamp,
    'webhook-signature': `v1,${signature}`,
  }
  const answer = await request(url, { method: 'POST', headers, body })
  await answer.body.dump()
  if (answer.statusCode >= 300) throw new Error(`${url} answered ${answer.statusCode}`)
}
