import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest'
import { createTestDatabase } from '../support/database.ts'
import { createWorld, type World } from '../webhooks/delivery/support/world.ts'
import { run } from './support/run.ts'

const flag = 'global_fetch_strictly_public'
const objects = { durable_objects: { bindings: [{ name: 'MILLRACE_OBJECTS' }] } }
const wrangler = (config: object) => ({ 'wrangler.jsonc': JSON.stringify({ ...objects, ...config }) })
const withFlag = { compatibility_flags: [flag] }
const cf = (flags: string) => ({
  'cloudflare.config.ts': `export default { worker: { compatibilityFlags: [${flags}], env: { MILLRACE_OBJECTS } } }`,
})

let world: World
beforeAll(async () => void (world = await createWorld()))
afterAll(() => world.close())

function deploy(files: Record<string, string>, env: object = {}) {
  const cwd = mkdtempSync(join(tmpdir(), 'millrace-deploy-'))
  onTestFinished(() => rmSync(cwd, { recursive: true }))
  for (const [name, text] of Object.entries(files)) writeFileSync(join(cwd, name), text)
  return run(['migrate', '--deploy', '--dry-run'], { cwd, env: { DATABASE_URL: world.url, ...env } })
}

it('W6: the first deploy of a Worker without the flag fails, and names both remedies', async () => {
  const empty = await createTestDatabase()
  onTestFinished(() => empty.drop())
  const { code, err } = await deploy(wrangler({}), { DATABASE_URL: empty.url })
  expect(code).toBe(1)
  expect(err).toMatch(/wrangler.jsonc.*Add the flag.*millrace forward/s)
})

it.each([
  ['env.live of', wrangler({ ...withFlag, env: { live: { compatibility_flags: [] } } }), {}],
  ['MILLRACE_EGRESS_PROXY', wrangler({ ...withFlag, vars: { MILLRACE_EGRESS_PROXY: 'http://a.test' } }), {}],
  ['MILLRACE_EGRESS_PROXY', wrangler(withFlag), { MILLRACE_EGRESS_PROXY: 'http://a.test' }],
  ['cloudflare.config.ts', cf(''), {}],
])('W6: a deploy fails because of %s', async (cause, files, env) => {
  expect(await deploy(files, env)).toMatchObject({ code: 1, err: expect.stringContaining(cause) })
})

it.each([
  ['with the flag', wrangler({ ...withFlag, env: { heir: {} } }), {}],
  ['of an environment with the flag', wrangler({ env: { live: withFlag } }), { CLOUDFLARE_ENV: 'live' }],
  ['with `cf` and the flag', cf(`'${flag}'`), {}],
  ["beside a Worker that isn't ours", { 'wrangler.toml': 'name = "images"' }, {}],
])('a deploy %s passes', async (_, files, env) => {
  expect(await deploy(files, env)).toMatchObject({ code: 0 })
})

it('a Worker in front of an origin is deployed while it has no endpoints, or beside a forwarder', async () => {
  const files = wrangler({ compatibility_flags: ['global_fetch_private_origin'] })
  expect(await deploy(files)).toMatchObject({ code: 0 })
  await world.webhook()
  expect(await deploy(files)).toMatchObject({ code: 1 })
  await world.sql(
    `select millrace.note_worker('{"name":"forwarder:vm:1","version":"1","jobs":[],"sleepsForMs":3600000,"pollsForMs":0}', null)`,
  )
  expect(await deploy(files)).toMatchObject({ code: 0 })
  expect(await deploy(wrangler({}))).toMatchObject({ code: 0 })
})
