// The commands that `.ci/run` and the release's workflow call.
import { randomBytes } from 'node:crypto'
import { writeFileSync } from 'node:fs'
import { keyOfPart, lastHunt, parts, source, testParts } from './gate.mjs'
import { isAsBuilt, keyOf, note } from './receipts.mjs'
import { runTests, withReceipts } from './run-tests.mjs'

/** @type {Record<string, (...args: string[]) => void>} */
const commands = {
  parts(...chosen) {
    if (chosen.some((part) => !parts.includes(part))) throw new Error(`Choose from: ${parts.join(' ')}`)
    console.log(parts.join('\n'))
  },
  ended: (part, failures) => note([[keyOfPart(part), failures === '0']]),
  run(part) {
    const { mode, files, seed } = testParts[part]
    const run = (/** @type {string[]} */ left) => runTests('.', [...left, '--mode', mode], seed)
    withReceipts(files, (file) => `${part} ${keyOf(file)}`, run)
  },
  hunt(minutes) {
    const seed = randomBytes(4).toString('hex')
    console.log(`To repeat a test: MILLRACE_TEST_SEED=${seed} npm run test:release -- PATH`)
    process.env.MILLRACE_TEST_MINUTES = minutes
    const results = runTests('.', ['--mode', 'hunt', '--coverage'], seed)
    const passed = results.filter(({ state }) => state === 'passed').length
    const found = new Set(results.flatMap(({ error, file }) => (error && file ? [file] : [])))
    if (passed === 0 || !isAsBuilt()) throw new Error('A hunt only counts if tests pass, on a clean commit.')
    const failed = { ...lastHunt.failed, ...(found.size > 0 && { [seed]: [...found] }) }
    writeFileSync('test/hunt.json', `${JSON.stringify({ source, seed, passed, failed }, null, 2)}\n`)
    if (results.some(({ error }) => error)) process.exitCode = 1
  },
}

commands[process.argv[2]](...process.argv.slice(3))
