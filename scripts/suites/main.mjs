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
    const run = (/** @type {string[]} */ left) => runTests([...left, '--mode', mode], seed)
    withReceipts(files, (file) => `${part} ${mode} ${keyOf(file)}`, run)
  },
  hunt(minutes) {
    if (!(Number(minutes) > 0 && isAsBuilt()))
      throw new Error('A hunt needs its minutes, and a clean commit.')
    const seed = randomBytes(4).toString('hex')
    console.log(`To repeat a test: MILLRACE_TEST_SEED=${seed} npm run test:release -- PATH`)
    process.env.MILLRACE_TEST_MINUTES = minutes
    const results = runTests(['--mode', 'hunt', '--coverage'], seed)
    // A failure may never come back with its seed, and its error is then all that is known.
    const found = results.flatMap(({ file, name, error }) => (error ? [{ file, name, error }] : []))
    const isCut = process.uptime() > minutes * 60 || results.some(({ file }) => !file) || !isAsBuilt()
    if (found.length > 0) lastHunt.failed[seed] = found
    writeFileSync(
      'test/hunt.json',
      `${JSON.stringify(isCut ? lastHunt : { ...lastHunt, source }, null, 2)}\n`,
    )
    if (isCut) console.log("This hunt broke off, so it doesn't count for a release.")
    if (isCut || found.length > 0) process.exitCode = 1
  },
}

commands[process.argv[2]](...process.argv.slice(3))
