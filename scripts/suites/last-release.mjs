// Runs the last release's tests against today's code. Its arguments go to Vitest, such as a path.
// It leaves out the files that today's tests have unchanged, and the tests of internals.
// It fails for each failure that test/last-release.mjs doesn't explain, and names the entries that are no longer needed.
import { execFileSync } from 'node:child_process'
import { chmodSync, cpSync, existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, normalize } from 'node:path'
import { parseCLI } from 'vitest/node'
import { explanations, lastRelease } from '../../test/last-release.mjs'
import { harness, testFile, testsToRun, withoutInternals } from './changed-tests.mjs'
import { explainResults } from './explain-results.mjs'
import { git } from './git.mjs'
import { product } from './receipts.mjs'
import { runTests, withReceipts } from './run-tests.mjs'

/** @typedef {import('./results-reporter.mjs').Result} Result */

/** The tests, and the programs that they run or import: what users wrote against that release. */
const releasePaths = [
  'test',
  'vitest.config.ts',
  'tsconfig.json',
  'scripts/suites',
  'scripts/release.mjs',
  'bench',
  'examples',
  'docs',
  'README.md',
  'CHANGELOG.md',
  'AGENTS.md',
  'CONTRIBUTING.md',
  'llms.txt',
  'scripts/llms-txt.ts',
]
const otherPaths = releasePaths.map((path) => `:!${path}`)

/** Copied, because a link would lead the bundlers and the workspace back to this checkout. */
const installed = ['node_modules', 'console/node_modules', '.ci/provider-sdks/node_modules']

const args = process.argv.slice(2)
const { filter: filters } = parseCLI(['vitest', 'run', ...args])

/**
 * @param {string[]} paths
 * @returns {string[][]} the status, old path and new path of each move since the release, oldest first
 */
function renamesIn(paths) {
  const onlyRenames = ['--name-status', '-M', '--diff-filter=R', '--', ...paths]
  // commit by commit, because one diff misses a file that was moved and later rewritten
  return [
    ...git('log', '--reverse', '--format=', `${lastRelease}..`, ...onlyRenames),
    ...git('diff', 'HEAD', ...onlyRenames),
  ]
    .map((line) => line.split('\t'))
    .filter(([, from]) => !existsSync(from))
}

const moves = renamesIn(releasePaths)

/** @type {(file: string) => string | undefined} */
function readToday(file) {
  const path = moves.reduce((at, [, from, to]) => (at === from ? to : at), file)
  return existsSync(path) ? readFileSync(path, 'utf8') : undefined
}

/** @type {(folder: string) => void} Skips the tests of internals, and updates the paths of files that have moved. */
function adaptFiles(folder) {
  const renames = renamesIn(otherPaths)
    // also as it is written in a regular expression
    .flatMap((paths) => [paths, paths.map((path) => path.replaceAll(/[./]/g, '\\$&'))])
  for (const file of git('-C', folder, 'ls-files', ...releasePaths).filter((name) =>
    /\.(ts|mjs|md)$/.test(name),
  )) {
    let text = readFileSync(join(folder, file), 'utf8')
    for (const [, from, to] of renames) text = text.replaceAll(from, to)
    writeFileSync(join(folder, file), testFile.test(file) ? withoutInternals(text, readToday(file)) : text)
  }
}

/**
 * It is a clone with a commit, because some tests read the history or install from git.
 *
 * @param {string} folder
 */
function makeProject(folder) {
  // as root, Postgres runs as another user
  chmodSync(folder, 0o755)
  git('clone', '--quiet', '--no-checkout', '.', folder)
  for (const file of git('ls-files', '--cached', '--others', '--exclude-standard', '--', ...otherPaths))
    if (existsSync(file)) cpSync(file, join(folder, file))
  git('-C', folder, 'checkout', lastRelease, '--', ...releasePaths)
  adaptFiles(folder)
  git('-C', folder, 'add', '--all')
  const author = ['-c', 'user.name=Test', '-c', 'user.email=test@example.com']
  git('-C', folder, ...author, 'commit', '--no-gpg-sign', '-m', 'Take the tests of the last release')
}

/**
 * Prints what it leaves out, and the changes of the harness, which it doesn't judge.
 *
 * @param {string} folder
 * @returns {string[]} the test files to run
 */
function chooseTests(folder) {
  const files = git('-C', folder, 'ls-files', ...releasePaths)
  const isWanted = (/** @type {string} */ file) =>
    filters.length === 0 || filters.some((filter) => file.includes(normalize(filter)))
  const wanted = files.filter((file) => testFile.test(file) && isWanted(file))
  if (wanted.length === 0) throw new Error(`The last release has no test in ${filters.join(', ')}.`)

  const released = new Map(files.map((file) => [file, readFileSync(join(folder, file), 'utf8')]))
  const chosen = testsToRun(released, readToday).filter(isWanted)

  const diff = git('diff', lastRelease, '--', ...files.filter((file) => harness.test(file)))
  if (diff.length > 0)
    console.log(`Check that these changes of the harness hide no break:\n${diff.join('\n')}`)
  console.log(`${wanted.length - chosen.length} of ${wanted.length} files are unchanged, or test internals.`)
  return chosen
}

/** @type {(folder: string, tests: string[]) => Result[]} */
function buildAndRun(folder, tests) {
  for (const path of installed.filter((path) => existsSync(path)))
    cpSync(path, join(folder, path), { recursive: true, verbatimSymlinks: true })
  execFileSync(process.execPath, ['scripts/build.mjs'], { cwd: folder, stdio: 'inherit' })
  const options = args.filter((arg) => !filters.includes(arg))
  const reporters = ['--reporter=default', `--reporter=${join(import.meta.dirname, 'results-reporter.mjs')}`]
  return runTests(folder, [...tests, '--mode', 'slow', ...reporters, ...options])
}

/** @type {(results: Result[], isWhole: boolean) => Result[]} In what it returns, only the breaks have failed. */
function report(results, isWhole) {
  const { passed, skipped, explained, breaks, needless } = explainResults(results, explanations, isWhole)
  for (const name of skipped) console.log(`skipped: ${name}`)
  for (const { name, error, reason } of explained) console.log(`explained: ${name}\n  ${error}\n  ${reason}`)
  for (const name of needless) console.log(`NO LONGER NEEDED in test/last-release.mjs: ${name}`)
  for (const { name, error } of breaks) console.log(`NOT EXPLAINED: ${name}\n  ${error}`)
  console.log(`${passed} passed, ${explained.length} failed for a known reason, ${breaks.length} without one`)
  const counts = process.env.MILLRACE_TEST_COUNTS
  const lines = [
    `${passed} ${breaks.length} ${skipped.length}`,
    ...breaks.map(({ name, error }) => `${name}: ${error}`),
  ]
  if (counts) writeFileSync(counts, `${lines.join('\n')}\n`)
  return results.map((result) => (breaks.includes(result) ? result : { ...result, state: 'passed' }))
}

const folder = mkdtempSync(join(tmpdir(), 'millrace-last-release-'))
try {
  makeProject(folder)
  const tests = chooseTests(folder)
  const excuses = (/** @type {string} */ file) =>
    explanations.flat().filter((name) => `test/${name}`.startsWith(file))
  withReceipts(
    tests,
    (file) => [lastRelease, product, git('-C', folder, 'ls-tree', 'HEAD', file), excuses(file)].join(' '),
    (left) => report(buildAndRun(folder, left), args.length === 0 && left.length === tests.length),
  )
} finally {
  rmSync(folder, { recursive: true })
}
