import { createClient } from 'millrace/client'
import type { Random } from '../../support/random.ts'
import { createKnownThings, type KnownThings } from './known-things.ts'
import { types } from './sensible-values.ts'

interface Server {
  url: string
  key: string
  receiverUrl: string
}

/** Things that belong to somebody else: every session knows their ids, and none has made them. */
export async function makeOthers(server: Server, random: Random): Promise<KnownThings> {
  const client = createClient({ url: server.url, key: server.key })
  const known = createKnownThings(random)
  const keep = (tag: string, answer: unknown): void => known.learn(tag, answer)
  keep('keys', await client.keys.create({ name: 'of others', scopes: ['read'], streamPrefix: 'others' }))
  await makeWebhooks(server, known, 'others')
  keep('streams', await client.stream('others').publish({ type: 'a', data: 1 }))
  await client.queue('others').sendMany([{ data: 1 }, { data: 2 }])
  keep('queues', await client.queue('others').claim({ leaseMs: 3_600_000 }))
  await client.schedules.put('others', { target: { kind: 'queue', name: 'others' }, everyMs: 1_000, data: 1 })
  keep('locks', await client.lock('others').acquire({ ttlMs: 3_600_000 }))
  return known
}

/** Makes several, since sessions delete them. Their stream's types have examples, which a request can be signed for. */
export async function makeWebhooks(server: Server, known: KnownThings, stream: string): Promise<void> {
  const client = createClient({ url: server.url, key: server.key })
  const webhook = { stream, url: `${server.receiverUrl}/fails`, maxAttempts: 50, allTenants: true }
  for (let made = 0; made < 10; made++) known.learn('webhooks', await client.webhooks.create(webhook))
  for (const type of types) await client.eventTypes.set(stream, type, { example: 1 })
}
