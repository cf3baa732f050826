// Chooses the last release's test files that can find something which today's tests can't.
import { posix } from 'node:path'

/** These test the manual, the examples, the package and upgrades, and read files that they don't name. */
const alwaysRun = /^test\/(project\/(docs|examples|package)|upgrade)\//

/** Tests of all features use the harness, so a person reads its diff instead. Vectors and fixtures aren't part of it. */
export const harness =
  /^(test\/(suites|(support\/|runtime\/edge\/support\/driven-)[\w-]+)|vitest\.config)\.(ts|mjs)$/

/** The last release's platform tests are left out. */
export const testFile = /^test\/.*(?<!\.platform)\.test\.ts$/

/**
 * @param {Map<string, string>} released the text of each of the release's files, by its path
 * @param {(file: string) => string | undefined} readToday what has become of such a file, if it still exists
 * @returns {string[]} the test files that have changed, use a file that has, or always run
 */
export function testsToRun(released, readToday) {
  const usedBy = usesOf(released)
  const files = [...released.keys()]
  const changed = new Set(
    files.filter((file) => !harness.test(file) && released.get(file) !== readToday(file)),
  )
  return files
    .filter(
      (file) => testFile.test(file) && !(readToday(file) ?? released.get(file)).startsWith('// @internal'),
    )
    .filter((file) => alwaysRun.test(file) || [...usedBy(file)].some((used) => changed.has(used)))
}

/** @type {(released: string, today?: string) => string} Skips each test that either text marks as `@internal`. */
export function withoutInternals(released, today = '') {
  const marked = `${today}\n${released}`.matchAll(/^ *\/\/ @internal.*\n *((it|test|describe)\b([^]*?=>))/gm)
  return [...marked].reduce(
    (text, [, head, call, rest]) => text.split(head).join(`${call}.skip${rest}`),
    released,
  )
}

/** @type {(texts: Map<string, string>, follows?: RegExp) => (...files: string[]) => Set<string>} */
export function usesOf(texts, follows = /./) {
  const files = [...texts.keys()].filter((file) => follows.test(file))
  const uses = new Map([...texts].map(([file, text]) => [file, filesNamedIn(file, text, files)]))
  return (...first) => {
    const used = new Set(first)
    // a set's loop also visits what is added meanwhile
    for (const file of used) for (const next of uses.get(file) ?? []) used.add(next)
    return used
  }
}

/**
 * Imports aren't enough: tests also name programs, snapshots, pages and whole folders in strings.
 *
 * @param {string} file
 * @param {string} text
 * @param {string[]} files
 * @returns {Set<string>}
 */
function filesNamedIn(file, text, files) {
  // these two only list and order the tests
  if (!/\.(tsx?|m?js)$/.test(file) || /\/(suites|costs)\.mjs$/.test(file)) return new Set()
  const code = text.replaceAll(/^ *(\/\/|\/?\*|import type .* from ).*/gm, '')
  const names = Array.from(code.matchAll(/['"`]([\w./-]+)(?=['"`$])/g), ([, name = '']) => name)
  const paths = [...new Set(names)]
    .filter((name) => /\w[./]\w/.test(name))
    .flatMap((name) => [posix.dirname(file), '.', 'docs'].map((from) => posix.join(from, name, '.')))
  return new Set(
    paths.flatMap((path) =>
      files.filter((one) => one.startsWith(path) && (one === path || one[path.length] === '/')),
    ),
  )
}
