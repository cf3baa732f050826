// The conditions of a webhook's state are functions. If Postgres called one instead of inlining it, it would hide an index, and
// copy the whole row for each call.
import { afterAll, beforeAll, expect, it } from 'vitest'
import { openMigratedSession } from '../../support/migrated.ts'

let session: Awaited<ReturnType<typeof openMigratedSession>>
beforeAll(async () => {
  session = await openMigratedSession()
  await session.client.query('set enable_seqscan = off')
})
afterAll(() => session.close())

async function planOf(query: string): Promise<string> {
  const { rows } = await session.client.query<{ 'QUERY PLAN': string }>(
    `explain (verbose, costs off) ${query}`,
  )
  return rows.map((row) => row['QUERY PLAN']).join('\n')
}

it.each([
  'millrace.is_active(w)',
  'millrace.is_due(w, now())',
  'millrace.takes_events(w)',
  'millrace.work_after(w, now())',
  'millrace.has_expired(w, now())',
  `millrace.lacks_key(w.sealed_auth, '{a}')`,
  `(select o_can from millrace.can_decrypt(w.id, w.sealed_auth, w.sealed_headers, '{a}'))`,
])('Postgres inlines %s', async (call) => {
  expect(await planOf(`select ${call} from millrace.webhooks w`)).not.toMatch(/millrace\.\w+\(|w\.\*/)
})

it('is_due finds retries through their index', async () => {
  const plan = await planOf(`select w.id from millrace.webhooks w
    where millrace.format_key(w.stream_id, w.format) = '' and millrace.is_due(w, now()) order by w.due_at`)
  expect(plan).toMatch(/webhooks_due.*Index Cond: [^\n]*due_at <= now\(\)/s)
})
