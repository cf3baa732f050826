// Follows the two pages on the service word for word, with other ports, and with their database behind PgBouncer.
import { X509Certificate } from 'node:crypto'
import {
  appendFileSync,
  cpSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { rootCertificates } from 'node:tls'
import { parse } from 'dotenv'
import pg from 'pg'
import { describe, expect, it, onTestFinished } from 'vitest'
import { readSettings } from '../../../src/admin/settings/settings.ts'
import { compiled } from '../../support/compiled.ts'
import { createTestDatabase } from '../../support/database.ts'
import { freePort } from '../../support/free-port.ts'
import { isInstalled } from '../../support/installed.ts'
import { hasPgBouncer, startPgBouncer } from '../../support/pgbouncer.ts'
import { productionEnv } from '../deploy/support/sample.ts'
import { runProgram } from '../package/support/programs.ts'
import { blocksOf, root } from './support/code-blocks.ts'
import { terminalsIn } from './support/terminals.ts'

const patiently = { timeout: 120_000, interval: 500 }

/** The repository's files, in a folder where the page can write its own. */
function makeClone() {
  const cwd = mkdtempSync(join(tmpdir(), 'millrace-service-'))
  onTestFinished(() => rmSync(cwd, { recursive: true, force: true, maxRetries: 5 }))
  mkdirSync(join(cwd, 'node_modules/.bin'), { recursive: true })
  for (const path of ['workers', 'console', 'examples', 'deploy', 'node_modules/.bin/wrangler'])
    symlinkSync(join(root, path), join(cwd, path))
  for (const path of ['wrangler.toml', 'dist/console'])
    cpSync(join(root, path), join(cwd, path), { recursive: true })
  // today's source, whenever the package was built
  const command = `#!/bin/sh\nexec node '${compiled('src/cli/main.ts')}' "$@"\n`
  writeFileSync(join(cwd, 'node_modules/.bin/millrace'), command, { mode: 0o755 })
  const { scripts } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'))
  writeFileSync(join(cwd, 'package.json'), JSON.stringify({ scripts: { ...scripts, millrace: 'millrace' } }))
  return cwd
}

async function openPage() {
  // or another test's `npm start` could replace a stale console while it is copied
  await runProgram(root, ['node', 'console/build.mjs', '--if-changed'])
  const cwd = makeClone()
  const free = new Set<number>()
  while (free.size < 4) free.add(await freePort())
  const [api, doorbell, endpoint, inspector] = free
  const ports = { 8787: api, 8790: doorbell, 9000: endpoint }
  const blocks = ['docs/deploy/service.md', 'docs/deploy/deploy-service.md'].flatMap(blocksOf)
  const unused = new Set(blocks.filter(({ language }) => language === 'sh'))
  function block(text: string) {
    const found = blocks.find(({ code }) => code.includes(text))!
    unused.delete(found)
    return found.code.trim().replaceAll(/\b(8787|8790|9000)\b/g, (port) => ports[port])
  }
  const url = `http://127.0.0.1:${api}`
  return { cwd, url, ports: { api, doorbell, endpoint, inspector }, block, unused, ...terminalsIn(cwd) }
}

type Page = Awaited<ReturnType<typeof openPage>>

async function emptyDatabase() {
  const { url, drop } = await createTestDatabase()
  onTestFinished(() => drop())
  const pooler = await startPgBouncer(url, 5)
  onTestFinished(() => pooler.close())
  return { direct: url, pooled: pooler.through(url) }
}

async function runLocally(page: Page) {
  const { cwd, ports, block, run, start } = page
  const { direct, pooled } = await emptyDatabase()
  const addresses = { DATABASE_URL: pooled, DATABASE_URL_UNPOOLED: direct }
  const database = await start(block('--database-only'), 'Press Ctrl-C', addresses)
  const settings = database.said().match(/^[A-Z_]+=.*/gm)!
  expect(settings).toHaveLength(5)
  writeFileSync(join(cwd, '.dev.vars'), settings.join('\n'))
  const env = { MILLRACE_DOORBELL_PORT: ports.doorbell, MILLRACE_LEASE_MS: 5000 }
  const forwarder = await start(block('millrace forward'), 'Delivering', { ...env, ...addresses })
  const flags = `--ip 127.0.0.1 --port ${ports.api} --inspector-port ${ports.inspector}`
  const worker = await start(`${block('wrangler dev')} ${flags}`, 'Ready on', { XDG_CONFIG_HOME: cwd })
  // if Wrangler's proxy loses an idle connection, it holds a GET until the next request
  const pings = setInterval(() => fetch(`${page.url}/healthz`, { method: 'HEAD' }).catch(() => {}), 1000)
  onTestFinished(() => clearInterval(pings))
  await run(block('/v1/keys'))
  await run(block('WEBHOOK='))
  const endpoint = await start(block('receiver.js'), 'Waiting for webhooks')
  const verified = () => endpoint.said().match(/(?<=^verified )\S+/gm) ?? []
  const offsets: number[] = []

  /** Returns who has delivered the event. The Worker steps in if a busy forwarder is slow to answer, so callers poll. */
  async function publish() {
    const { offset } = JSON.parse(await run(block('order.placed')))
    offsets.push(offset)
    let attempt
    const stored = async () => {
      const [webhook, ...log] = (await run(block('/attempts')))
        .split(/(?<=^\})\n(?=\{)/m)
        .map((one) => JSON.parse(one))
      attempt = log.find((one) => one.offset === offset && one.status === 204)
      return attempt && webhook
    }
    await expect.poll(stored, patiently).toEqual({ offset, lag: 0 })
    return attempt.worker.startsWith('drain') ? 'Worker' : 'forwarder'
  }
  const mode = async () => (await (await fetch(`http://127.0.0.1:${ports.doorbell}/readyz`)).json()).mode

  await expect.poll(mode, patiently).toBe('listening')
  await expect.poll(publish, patiently).toBe('forwarder')
  const shown = block('verified evt_').replaceAll(/[{}]/g, '\\$&').replaceAll('…', '.*')
  expect(`{"offset":${offsets[0]}}\n${/^verified.*/m.exec(endpoint.said())}`).toMatch(new RegExp(shown))
  expect((await fetch(`http://127.0.0.1:${ports.endpoint}`, { method: 'POST', body: '{}' })).status).toBe(401)

  await forwarder.kill()
  expect(await publish()).toBe('Worker')
  // with only the pooler's address, and without the root key, which its metrics don't need
  await start('npx millrace forward', 'Delivering', { ...env, MILLRACE_ROOT_KEY: '' })
  await expect.poll(mode, patiently).toBe('polling')
  await expect.poll(publish, patiently).toBe('forwarder')

  expect(JSON.parse(await run(block('after=0'))).events.map(({ offset }) => offset)).toEqual(offsets)
  const before = verified()
  expect(new Set(before).size).toBe(offsets.length)
  await run(block('/seek'))
  await expect.poll(() => new Set(verified().slice(before.length)), patiently).toEqual(new Set(before))
  await lookAround(page)
  await worker.kill()
}

async function lookAround({ url, block, run }: Page) {
  const link = (await run(block('portal-links'))).trim()
  expect([link.startsWith(`${url}/portal`), (await fetch(link)).status]).toEqual([true, 200])
  expect(JSON.parse(await run(block('retention')))).toMatchObject({ retention: { ageMs: 2_592_000_000 } })
  for (const slash of ['', '/']) {
    expect((await (await fetch(`${url}/openapi.json${slash}`)).json()).servers).toEqual([{ url }])
    expect(await (await fetch(`${url}/docs${slash}`)).text()).toContain('<code>/v1/webhooks')
  }
  expect(await run(block('millrace doctor'))).toMatch(
    /✓ server .* is ready[^]*✓ progress[^]*"mode": "polling"[^]*attempts_total\{outcome="delivered"\} [1-9]/,
  )
  expect(await run('api $URL/metrics')).toContain('millrace_webhooks{state="active"} 1')
}

/** `.dev.vars` is still there, and must not reach production. */
async function deploy({ cwd, block, run, start }: Page) {
  const { direct, pooled } = await emptyDatabase()
  writeFileSync(join(cwd, 'production.env'), productionEnv(pooled, direct))
  expect(await run(block('db:migrate'))).toContain('migrations were applied')
  const client = new pg.Client(direct)
  await client.connect()
  const { rows } = await client
    .query('select environment from millrace.installation')
    .finally(() => client.end())
  expect(rows).toEqual([{ environment: 'production' }])
  expect(await run(`${block('wrangler deploy')} --dry-run`)).toContain('MILLRACE_ENVIRONMENT')

  await start(block('serve --deliver'), 'Serving')
  await run(block('/v1/keys').replace('.dev.vars', 'production.env'))
  expect(await run(block('WEBHOOK='))).toMatch(/MILLRACE_ALLOW_INSECURE_TARGETS=1[^]*TARGET_FORBIDDEN/)
  expect(JSON.parse(await run(block('order.placed')))).toEqual({ offset: 1 })
}

async function deployWithHyperdrive({ cwd, block, run }: Page): Promise<void> {
  writeFileSync(join(cwd, 'ca.pem'), rootCertificates.slice(0, 2).join('\r\n'))
  await run(block('ca.pem'))
  const { databaseCa } = readSettings(parse(await run('deploy/production.sh env | grep ^MILLRACE_')))
  expect(new X509Certificate(databaseCa!).raw).toEqual(new X509Certificate(rootCertificates[0]!).raw)
  const binding = blocksOf('docs/deploy/database.md').find(({ code }) => code.includes('[[hyperdrive]]'))!
  appendFileSync(join(cwd, 'wrangler.toml'), binding.code)
  const uploaded = await run(`${block('worker.env')} --dry-run`)
  for (const name of ['HYPERDRIVE', 'MILLRACE_ROOT_KEY']) expect(uploaded).toContain(`env.${name}`)
  expect(uploaded).not.toMatch(/env\.\w*DATABASE/)
}

describe.runIf(hasPgBouncer && isInstalled('curl') && isInstalled('jq'))('the page on the service', () => {
  it('W1: leads to verified webhooks through the Worker and a forwarder that is killed, and to a named production', async () => {
    const page = await openPage()
    await runLocally(page)
    await deploy(page)
    await deployWithHyperdrive(page)
    // these need a VM, a deployed app or Docker
    const notRun = ['systemctl', 'compose.yaml', 'millrace workers', '8790/readyz', 'compose.all.yaml']
    expect(Array.from(page.unused, ({ code }) => code)).toEqual(
      notRun.map((text) => expect.stringContaining(text)),
    )
  }, 600_000)
})
