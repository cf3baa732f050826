// Finds the files that a test uses, so that the gate knows which tests a change can affect.
import { posix } from 'node:path'

/** @type {(texts: Map<string, string>, follows: RegExp) => (...files: string[]) => Set<string>} */
export function usesOf(texts, follows) {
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
