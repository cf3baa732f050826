import { beforeAll, expect, it, onTestFinished } from 'vitest'
import { checkExample } from '../deployed/check-example.ts'
import { createChecks } from '../deployed/checks.ts'
import { runProgram, startProgram } from '../package/support/programs.ts'
import { localTargets } from '../package/support/shop.ts'
import { createTestDatabase } from '../../support/database.ts'
import { freePort } from '../../support/free-port.ts'
import { freshExample } from './support/fresh-project.ts'
import { withNewerNode } from './support/newer-node.ts'
import { build, deployShop, link } from './support/vercel/project.ts'
import { withKey } from '../../support/encryption.ts'

const secret = 'root-key-of-the-example'
let cwd: string

beforeAll(async () => {
  cwd = await freshExample('hosted', withNewerNode(), [])
})

async function newSettings(): Promise<Record<string, string>> {
  const { url, drop } = await createTestDatabase()
  onTestFinished(() => drop())
  return {
    DATABASE_URL: url,
    MILLRACE_ROOT_KEY: secret,
    ...withKey,
  }
}

async function expectToPass(origin: string, runtime: string): Promise<void> {
  const checks = createChecks({ signal: new AbortController().signal, redact: (text) => text, say() {} })
  await checkExample(checks, { origin, secret })
  expect(checks.results.filter(({ outcome }) => outcome === 'FAILED')).toEqual([])
  expect(checks.results[0]!.note).toContain(`on ${runtime}`)
}

it('the example of test:hosted passes on Node', async () => {
  const PORT = String(await freePort())
  await startProgram(cwd, ['npm', 'start'], { ...(await newSettings()), ...localTargets, PORT }, 'Listening')
  await expectToPass(`http://127.0.0.1:${PORT}`, 'node')
})

it('the example of test:hosted passes as Vercel builds it', async () => {
  link(cwd, 'hono')
  const project = { cwd, settings: await newSettings() }
  await build(project)
  const { origin, queue } = await deployShop(project)
  await expectToPass(origin, 'Vercel')
  expect(queue.problems).toEqual([])
})

it('Wrangler builds the example of test:hosted', async () => {
  const env = { ...(await newSettings()), ...withNewerNode() }
  const said = await runProgram(cwd, ['npm', 'run', 'deploy', '--', '--dry-run'], env)
  expect(said).toContain('MILLRACE_OBJECTS')
})
