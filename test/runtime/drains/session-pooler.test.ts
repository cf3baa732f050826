import { expect, it } from 'vitest'
import { mostAtOnce } from '../edge/support/driven-endpoints.ts'
import { expectEachOnce, numbered, usePlatform } from '../edge/support/use-platform.ts'
import { warmEdge } from '../edge/support/warm-edge.ts'
import { withKey } from '../../support/encryption.ts'

const start = usePlatform()
const supabase = (port: number): string => `postgres://u:p@aws-0-eu.pooler.supabase.com:${port}/d`
const full = Object.assign(new Error('(EMAXCONNSESSION) max clients reached in session mode'), {
  code: 'XX000',
})

it.for([
  { when: 'in transaction mode', port: 6543, drains: 4 },
  { when: 'in session mode', port: 5432, drains: 2 },
  { when: 'in session mode, if the setting allows it', port: 5432, most: '3', drains: 3 },
])("Q9: $drains of 4 drains work through Supabase's pooler $when", async ({ port, most, drains }) => {
  const platform = await start()
  const edge = warmEdge(platform)
  const env = { ...withKey, DATABASE_URL: supabase(port), MILLRACE_MAX_DRAINS: most }
  const drain = (): Promise<unknown> => edge.drainWakes(env, [{ all: true }], 50_000)
  platform.endpoints.answer = () => ({ afterMs: 1_000 })
  await platform.target('target')
  await platform.quietStore.queue('target').sendMany(numbered(16))
  await platform.time.finish(Promise.all(numbered(4).map(drain)))
  expectEachOnce(platform.endpoints.arrivals, 16)
  expect(mostAtOnce(platform.endpoints.arrivals)).toBe(4 * drains)
})

it('Q9: a drain that a full pooler refuses says what to change, at any address', async () => {
  const platform = await start()
  platform.fault = () => {
    throw full
  }
  const env = { DATABASE_URL: 'postgres://u:p@pooler.example/d' }
  const drain = warmEdge(platform).drainWakes(env, [{ all: true }], 50_000)
  await expect(platform.time.finish(drain)).rejects.toThrow('EMAXCONNSESSION')
  expect(platform.logs).toMatchObject([{ message: expect.stringMatching(/port 6543.*MILLRACE_MAX_DRAINS/) }])
})
