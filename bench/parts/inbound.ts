// P40, P41: a provider's webhook against a publish of the same data, both over HTTP.
import { fork } from 'node:child_process'
import { createHmac } from 'node:crypto'
import { once } from 'node:events'
import { Pool } from 'undici'
import { createClient } from '../../src/client/client.ts'
import type { Case, Contestant, Part } from '../harness/case.ts'
import type { Base } from '../harness/lab.ts'
import { rateOf } from '../harness/load.ts'

const key = 'a-key-only-for-the-bench'
const note = 'x'.repeat(2000)

/** The load is the same for both, so it also signs what is published. */
async function post(pool: Pool, isInbound: boolean): Promise<void> {
  const data = `{"id":"evt_${crypto.randomUUID()}","type":"invoice.paid","note":"${note}"}`
  const seconds = Math.floor(Date.now() / 1000)
  const signature = `t=${seconds},v1=${createHmac('sha256', key).update(`${seconds}.${data}`).digest('hex')}`
  const [path, body, proof] = isInbound
    ? ['/in/stripe', data, { 'stripe-signature': signature }]
    : [
        '/v1/streams/plain/events',
        `{"type":"invoice.paid","data":${data}}`,
        { authorization: `Bearer ${key}` },
      ]
  const answer = await pool.request({
    method: 'POST',
    path,
    body,
    headers: { 'content-type': 'application/json', ...proof },
  })
  await answer.body.dump()
  if (answer.statusCode >= 300) throw new Error(`${path} answered ${answer.statusCode}`)
}

function caseOf(base: Base, pool: Pool, clients: number, seconds: number): Case {
  const contestant = (name: string, settings: string, isInbound: boolean): Contestant => ({
    name,
    settings,
    async measure() {
      let requests = 0
      await base.countStatements()
      const rate = await rateOf(clients, seconds, () => post(pool, isInbound).then(() => requests++))
      return { rate, statements: (await base.countStatements()) / requests }
    },
  })
  return {
    id: `inbound-${clients}`,
    title: `receive a signed webhook of 2 KB, ${clients} at once`,
    units: { rate: 'requests/s', statements: 'statements per request' },
    contestants: [
      contestant('Millrace', 'a stored source for Stripe; each event has a new id', true),
      contestant('HTTP publish', 'with the root key, and without an idempotency key', false),
    ],
  }
}

export const inbound: Part = {
  name: 'inbound',
  async open(lab, { quick }) {
    const base = await lab.openBase('inbound')
    const server = fork(new URL('../api-server.ts', import.meta.url), [base.url, key])
    const [port] = (await once(server, 'message', { signal: AbortSignal.timeout(60_000) })) as [number]
    const url = `http://127.0.0.1:${port}`
    await createClient({ url, key }).sources.put('stripe', { provider: 'stripe', secret: key })
    const pool = new Pool(url)
    const seconds = quick ? 0.2 : 1.5
    // until the code is optimized
    await rateOf(16, 2 * seconds, (client) => post(pool, client % 2 === 0))
    return {
      cases: [16, 1].map((clients) => caseOf(base, pool, clients, seconds)),
      async close() {
        await pool.close()
        server.disconnect()
        await base.close()
      },
    }
  },
}
