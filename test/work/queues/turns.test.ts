import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest'
import { claimMessages } from '../../../src/work/queues/claim-messages.ts'
import { redriveDeadLetters } from '../../../src/work/queues/dead-letters.ts'
import type { ClaimedMessage, NewMessage } from '../../../src/work/queues/message.ts'
import { peekMessages } from '../../../src/work/queues/peek-messages.ts'
import { tenantHeader } from '../../../src/work/queues/run-headers.ts'
import { sendMessages } from '../../../src/work/queues/send-messages.ts'
import { failMessages, retryMessages } from '../../../src/work/queues/settle-messages.ts'
import { openDb, passTime, type OpenDb } from './support.ts'

let open: OpenDb
beforeAll(async () => {
  open = await openDb()
})
afterAll(() => open.close())

const hourMs = 3_600_000

/** Their data is the tenant and a number from 1. `-` stands for no tenant. */
async function send(queue: string, tenant: string, count: number, more: Partial<NewMessage> = {}) {
  const headers = tenant === '-' ? undefined : { [tenantHeader]: tenant }
  const message = (n: number): NewMessage => ({ dataText: `"${tenant}${n + 1}"`, headers, ...more })
  await sendMessages(
    open.db,
    queue,
    Array.from({ length: count }, (_, n) => message(n)),
  )
}

const namesOf = (messages: { dataText: string }[]): string =>
  messages.map(({ dataText }) => JSON.parse(dataText) as string).join(' ')

async function take(queue: string, limit: number, times = 1): Promise<ClaimedMessage[]> {
  const taken: ClaimedMessage[] = []
  for (let n = 0; n < times; n++)
    taken.push(...(await claimMessages(open.db, queue, { limit, leaseMs: 24 * hourMs })).messages)
  return taken
}

describe('Q10: tenants take turns', () => {
  it('from one claim to the next, and messages without a tenant share one turn', async () => {
    await send('single', '-', 3)
    await send('single', 'b', 4)
    await send('single', 'a', 2)
    const order = 'b1 a1 -1 b2 a2 -2 b3 -3 b4'
    expect(namesOf(await peekMessages(open.db, 'single', 'ready'))).toBe(order)
    expect(namesOf(await take('single', 1, 10))).toBe(order)
  })

  it('within a claim, which gives what small tenants leave to the large ones', async () => {
    await send('batch', 'c', 20)
    await send('batch', 'b', 3)
    await send('batch', 'a', 1)
    expect(namesOf(await take('batch', 9))).toBe('c1 b1 a1 c2 b2 c3 b3 c4 c5')
  })

  it('within each priority, whatever the others do', async () => {
    for (const tenant of ['a', 'b', 'c']) await send('ranked', tenant, 2)
    const taken: ClaimedMessage[] = []
    for (let n = 0; n < 3; n++) {
      await send('ranked', 'z', 1, { priority: -1 })
      taken.push(...(await take('ranked', 2)))
    }
    expect(namesOf(taken)).toBe('z1 c1 z1 b1 z1 a1')
  })

  it('when a delay ends behind hundreds of others', async () => {
    await send('delayed', 'b', 400, { delayMs: hourMs })
    await send('delayed', 'a', 1, { delayMs: hourMs })
    await passTime(open, 'delayed', hourMs)
    expect(namesOf(await take('delayed', 1, 3))).toBe('b1 a1 b2')
  })

  it('with retried and redriven messages, which get their old place', async () => {
    await send('again', 'b', 4)
    const [first, second] = await take('again', 2)
    await retryMessages(open.db, 'again', [{ ...second!, delayMs: 0 }])
    await failMessages(open.db, 'again', [{ ...first!, reason: 'no' }])
    await redriveDeadLetters(open.db, 'again')
    await send('again', 'a', 2)
    expect(namesOf(await take('again', 1, 6))).toBe('a1 b1 a2 b2 b3 b4')
  })

  it('but keep the order of a key that they share', async () => {
    await send('keyed', 'a', 1, { key: 'k' })
    for (let n = 0; n < 30; n++) await send('keyed', 'b', 1, { key: 'k' })
    await send('keyed', 'b', 1, { dataText: '"free"' })
    expect(namesOf(await take('keyed', 1, 3))).toBe('free a1')
  })

  it('if a claim ends early because its messages are large', async () => {
    for (const tenant of ['e', 'd', 'c', 'b', 'a'])
      await send('large', tenant, 2, { dataText: JSON.stringify(tenant.repeat(900_000)) })
    const tenants = (await take('large', 10, 2)).map(({ dataText }) => dataText[1])
    expect(tenants.join('')).toBe('edcbedca')
  })

  it('and a claim waits for no other', async () => {
    for (const tenant of ['a', 'b']) await send('open', tenant, 3)
    await take('open', 1)
    const other = await open.pool.connect()
    onTestFinished(() => other.release(true))
    await other.query(
      `begin; select millrace.claim_messages('open', 1, null, null, null, 0, null, null, null)`,
    )
    expect(namesOf(await take('open', 2))).toBe('a2 b2')
  })
})
