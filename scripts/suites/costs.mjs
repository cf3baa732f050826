// The CPU seconds of each test file, as last recorded. They order the files, and no test fails because of them.
import { readFileSync, writeFileSync } from 'node:fs'

/** @typedef {import('../../test/suites.mjs').Run} Run */
/** @typedef {'short' | 'full'} Extent */

const path = new URL('../../test/costs.json', import.meta.url)
/** @type {Record<Extent, Record<string, number>>} */
const recorded = JSON.parse(readFileSync(path, 'utf8'))

/**
 * @param {Run} run
 * @returns {string} such as `app/jobs.ci`, or `app/jobs.ci on postgres-14`
 */
export function nameOf({ file, project }) {
  const name = file.replace(/^test\/|\.test\.ts$/g, '')
  return ['other-drivers', 'postgres-14'].includes(project) ? `${name} on ${project}` : name
}

/**
 * @template {Run} T
 * @param {T[]} runs
 * @param {Extent} extent
 * @returns {T[]} in the same order on every machine
 */
export function costliestFirst(runs, extent) {
  const seconds = { ...recorded.full, ...recorded.short, ...recorded[extent] }
  const costOf = (/** @type {Run} */ run) => seconds[nameOf(run)] ?? (run.project === 'main' ? 3 : 60)
  return runs.toSorted((a, b) => costOf(b) - costOf(a) || (nameOf(a) < nameOf(b) ? -1 : 1))
}

/**
 * @param {Extent} extent
 * @param {{ run: Run, seconds: number }[]} measured
 * @param {Run[]} existing the costs of all others are dropped
 */
export function recordCosts(extent, measured, existing) {
  for (const { run, seconds } of measured) recorded[extent][nameOf(run)] = Math.ceil(seconds * 10) / 10
  const names = existing.map(nameOf).toSorted()
  const sorted = (/** @type {Record<string, number>} */ costs) =>
    Object.fromEntries(names.map((name) => [name, costs[name]]))
  writeFileSync(
    path,
    `${JSON.stringify({ short: sorted(recorded.short), full: sorted(recorded.full) }, null, 2)}\n`,
  )
}
