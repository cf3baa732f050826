// A Worker that sends the request which it is given as JSON, and returns the result.
import { createFetchSender } from '../../../src/webhooks/sending/fetch-sender.ts'
import type { SendRequest } from '../../../src/webhooks/sending/sender.ts'

export default {
  async fetch(request: Request): Promise<Response> {
    const sender = createFetchSender({ fetch, policy: { allowInsecure: true } })
    return Response.json(await sender.send((await request.json()) as SendRequest))
  },
}
