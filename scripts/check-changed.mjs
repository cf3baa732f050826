// The quick check: the static checks, `npm test`, and the slower tests for what differs from `main`, or from the commit in the argument.
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { changedSince, slowTestsFor } from './suites/quick-check.mjs'

const slowTests = slowTestsFor(changedSince(process.argv[2]))

const results = await Promise.all([
  runInTurn([['lint'], ['format:check'], ['typecheck'], ['db:check']]),
  runInTurn([
    ['test'],
    ...(slowTests.length > 0 ? [['test:slow', '--', '--project=main', '--project=slow', ...slowTests]] : []),
  ]),
])
const failed = results.flat()
console.log(failed.length === 0 ? 'The quick check passed.' : `Failed: ${failed.join(', ')}`)
process.exitCode = failed.length === 0 ? 0 : 1

/**
 * @param {string[][]} commands
 * @returns {Promise<string[]>} the scripts that failed
 */
async function runInTurn(commands) {
  const failed = []
  for (const command of commands) {
    console.log(`npm run ${command.join(' ')}`)
    const child = spawn(process.execPath, [process.env.npm_execpath, 'run', '-s', ...command], {
      stdio: 'inherit',
    })
    const [code] = await once(child, 'exit')
    if (code !== 0) failed.push(command[0])
  }
  return failed
}
