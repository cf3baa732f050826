// Runs Vitest for the gate and the hunt.
import { spawnSync } from 'node:child_process'
import { readFileSync, rmSync } from 'node:fs'
import { resolve } from 'node:path'
import { hasPassed, isAsBuilt, note } from './receipts.mjs'

/** @typedef {import('./results-reporter.mjs').Result} Result */

/** @type {(result: Result) => boolean} */
const isFailure = ({ state }) => state === 'failed' || state === 'broken'

/** @type {(args: string[], seed?: string) => Result[]} It throws if Vitest doesn't finish. */
export function runTests(args, seed) {
  const file = resolve(`node_modules/.results-${process.pid}.json`)
  const env = { ...process.env, MILLRACE_TEST_RESULTS: file, MILLRACE_TEST_SEED: seed }
  const { status } = spawnSync('npm', ['test', '--', ...args], { stdio: 'inherit', env })
  const results = JSON.parse(readFileSync(file, 'utf8'))
  rmSync(file)
  return status === 0 || results.some(isFailure) ? results : [...results, { name: 'Vitest', state: 'broken' }]
}

/** @type {(files: string[], keyOf: (file: string) => string, run: (files: string[]) => Result[]) => void} */
export function withReceipts(files, keyOf, run) {
  const isGate = process.env.MILLRACE_TEST_SUITE === 'release' && isAsBuilt()
  const left = files.filter((file) => !(isGate && hasPassed(keyOf(file))))
  console.log(`Running ${left.length} files. ${files.length - left.length} more have passed already.`)
  note(left.map((file) => [keyOf(file), false]))
  // without a file, Vitest would run them all
  const results = left.length > 0 ? run(left) : []
  const failures = results.filter(isFailure)
  const isPass = (/** @type {string} */ test) =>
    results.some(({ file }) => file === test) && !failures.some(({ file = test }) => file === test)
  note(left.map((file) => [keyOf(file), isPass(file)]))
  if (failures.length > 0 || !left.every(isPass)) process.exitCode = 1
}
