import type { Sender, SendResult } from '../../../src/webhooks/sending/sender.ts'
import { startWorkerd } from '../../runtime/workerd/support/workerd.ts'

/** The `fetch` sender in a real workerd, which can only reach 127.0.0.1. */
export async function startWorkerdSender(): Promise<Sender> {
  const workerd = await startWorkerd({ entry: 'test/webhooks/support/sending-worker.ts' })
  return {
    async send(request) {
      const given = new Request('http://worker.test/', { method: 'POST', body: JSON.stringify(request) })
      return (await (await workerd.fetch(given)).json()) as SendResult
    },
    close: () => workerd.close(),
  }
}
