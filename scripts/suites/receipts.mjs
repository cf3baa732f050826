// A receipt says that something has passed. Its name is a hash of what was tested, so it holds for every commit that has the same.
import { hash } from 'node:crypto'
import { existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { git } from './git.mjs'
import { usesOf } from './used-files.mjs'

/** Every other file counts as the product. */
const besideProduct = /^((test|docs|bench|scripts\/suites|\.github)\/|[^/]+\.md$|llms\.txt$)/
const manual = /^(docs\/(?!contributing)|README)/
const readsManual = /^test\/project\/(docs|examples|package)\//

const tree = git('-c', 'core.quotePath=false', 'ls-tree', '-r', 'HEAD').map((line) => line.split('\t'))
const files = tree.map(([, file]) => file).filter(existsSync)
export const usedBy = usesOf(new Map(files.map((file) => [file, readFileSync(file, 'utf8')])), besideProduct)
const named = usedBy('vitest.config.ts', ...files.filter((file) => file.endsWith('.test.ts')))

/** @type {(isTested: (file: string) => boolean) => string} */
export const hashOf = (isTested) => hash('sha256', tree.filter(([, file]) => isTested(file)).join())
const product = process.version + hashOf((file) => !besideProduct.test(file))

/** @type {(test: string) => string} Any test may use a support file that none of them names. */
export function keyOf(test) {
  const used = usedBy('vitest.config.ts', test)
  const mayUse = (/** @type {string} */ file) =>
    manual.test(file) ? readsManual.test(test) : /^test\/.*\//.test(file) && !named.has(file)
  return `${test} ${product} ${hashOf((file) => used.has(file) || mayUse(file))}`
}

/** @type {() => boolean} `.ci/run` has installed and built this very commit. */
export const isAsBuilt = () =>
  git('rev-parse', 'HEAD')[0] === process.env.MILLRACE_TEST_BUILT && git('status', '--porcelain').length === 0

/** @type {(key: string) => string} */
const pathOf = (key) => `.build/passed/${hash('sha256', key)}`

/** @type {(key: string) => boolean} */
export const hasPassed = (key) => existsSync(pathOf(key))

/** @type {(results: [key: string, isPass: boolean][]) => void} A failure voids an earlier pass. */
export function note(results) {
  if (!isAsBuilt()) return
  mkdirSync('.build/passed', { recursive: true })
  for (const [key, isPass] of results)
    if (isPass) writeFileSync(pathOf(key), key)
    else rmSync(pathOf(key), { force: true })
}
