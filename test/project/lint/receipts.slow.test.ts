import { execFileSync, spawnSync } from 'node:child_process'
import { appendFileSync, chmodSync, cpSync, mkdirSync, mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join, resolve } from 'node:path'
import { beforeEach, expect, it } from 'vitest'

const tests = ['test/shop/orders.test.ts', 'test/shop/refunds.test.ts', 'test/project/docs/pages.test.ts']
const [orders, refunds, pages] = tests
let cwd: string

function git(...args: string[]): string {
  const author = ['-c', 'user.name=Test', '-c', 'user.email=test@example.com', '-c', 'commit.gpgSign=false']
  return execFileSync('git', [...author, ...args], { cwd, encoding: 'utf8' }).trim()
}

function commit(additions: Record<string, string>): void {
  for (const [file, text] of Object.entries(additions)) {
    mkdirSync(join(cwd, dirname(file)), { recursive: true })
    appendFileSync(join(cwd, file), text)
  }
  git('add', '--all')
  git('commit', '-m', 'Change')
}

function run({ suite = 'release', failures = [], built = git('rev-parse', 'HEAD') } = {}) {
  const script = `
    import { keyOf } from ${JSON.stringify(resolve('scripts/suites/receipts.mjs'))}
    import { withReceipts } from ${JSON.stringify(resolve('scripts/suites/run-tests.mjs'))}
    withReceipts(${JSON.stringify(tests)}, keyOf, (files) => {
      console.log(files.join('\\n'))
      return [...files.map((file) => ({ file, state: 'passed' })), ...${JSON.stringify(failures)}]
    })`
  const env = { ...process.env, MILLRACE_TEST_SUITE: suite, MILLRACE_TEST_BUILT: built }
  const { stdout, status } = spawnSync('node', ['--input-type=module', '-e', script], {
    cwd,
    env,
    encoding: 'utf8',
  })
  return { ran: tests.filter((test) => stdout.includes(test)), status }
}

beforeEach(() => {
  cwd = mkdtempSync(join(tmpdir(), 'millrace-receipts-'))
  git('init', '--quiet')
  commit({
    '.gitignore': '.build',
    'vitest.config.ts': "setup('test/support/setup.ts', 'scripts/suites/costs.mjs')",
    'scripts/suites/costs.mjs': "read('test/costs.json')",
    [orders]: "import './support/shop.ts'",
    'test/shop/support/shop.ts': "read('shop/orders.md')",
    [refunds]: '',
    [pages]: '',
  })
  run({ suite: 'ci' })
  return () => rmSync(cwd, { recursive: true })
})

it.each([
  ['CHANGELOG.md', []],
  ['test/costs.json', []],
  [refunds, [refunds]],
  ['test/shop/support/shop.ts', [orders]],
  ['docs/shop/orders.md', [orders, pages]],
  ['drizzle/functions/claim.sql', tests],
  ['package-lock.json', tests],
  ['test/support/setup.ts', tests],
  ['test/shop/support/unnamed.ts', tests],
])("after CI's pass and a change of %s, the gate runs %j", (file, ran) => {
  commit({ [file]: '\n1' })
  expect(run()).toEqual({ ran, status: 0 })
})

it.each([
  [{ file: orders, state: 'failed' }, [orders]],
  [{ file: orders, state: 'broken' }, [orders]],
  [{ state: 'broken' }, tests],
])('CI runs everything again, and %j voids an earlier pass', (failure, ran) => {
  expect(run({ suite: 'ci', failures: [failure] })).toEqual({ ran: tests, status: 1 })
  expect(run().ran).toEqual(ran)
})

it('a run with uncommitted changes neither accepts nor writes a receipt', () => {
  commit({ [refunds]: '1' })
  appendFileSync(join(cwd, refunds), '2')
  expect(run().ran).toEqual(tests)
  git('restore', '.')
  expect(run().ran).toEqual([refunds])
})

it('a run on the build of another commit writes no receipt', () => {
  const built = git('rev-parse', 'HEAD')
  commit({ 'src/shop.ts': '1' })
  run({ built })
  expect(run().ran).toEqual(tests)
})

it("the hunt keeps each failure's error beside its seed, and the gate repeats the failed files", () => {
  const failures = [
    { file: orders, name: 'ships', error: 'Error: no parcel' },
    { file: orders, name: 'bills', error: 'Error: no invoice' },
    { name: '(unhandled)', error: 'Error: out of memory' },
  ]
  const results = [
    { file: refunds, state: 'passed' },
    ...failures.map((one) => ({ ...one, state: 'failed' })),
  ]
  for (const path of ['scripts/suites', 'test/suites.mjs']) cpSync(path, join(cwd, path), { recursive: true })
  commit({
    '.gitignore': '\nnode_modules',
    'test/hunt.json': '{ "failed": {} }',
    'node_modules/npm': `#!/bin/sh\necho '${JSON.stringify(results)}' > "$MILLRACE_TEST_RESULTS"`,
  })
  chmodSync(join(cwd, 'node_modules/npm'), 0o755)
  const PATH = `${join(cwd, 'node_modules')}:${process.env.PATH}`
  const env = { ...process.env, PATH, MILLRACE_TEST_BUILT: git('rev-parse', 'HEAD') }
  const node = (...args: string[]): string => spawnSync('node', args, { cwd, env, encoding: 'utf8' }).stdout

  const [, seed] = /SEED=(\w+)/.exec(node('scripts/suites/main.mjs', 'hunt', '5'))!
  expect(JSON.parse(readFileSync(join(cwd, 'test/hunt.json'), 'utf8')).failed).toEqual({ [seed]: failures })
  const script = `
    import { testParts } from './scripts/suites/gate.mjs'
    console.log(JSON.stringify(testParts['seed-${seed}']))`
  expect(JSON.parse(node('--input-type=module', '-e', script))).toMatchObject({ files: [orders], seed })
})
