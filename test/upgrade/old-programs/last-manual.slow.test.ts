// Holds today's code to the manual of the last release: see docs/contributing/breaking-changes.md.
import { execFileSync } from 'node:child_process'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { afterAll, beforeAll, expect, it } from 'vitest'
import { root } from '../../project/docs/support/code-blocks.ts'
import { lastRelease } from '../old-databases/support/releases.ts'
import { failingSamples } from './support/failing-samples.ts'
import { namesGone, readReference } from './support/reference-names.ts'
import { missingForNames, missingForSamples, stepsSince } from './support/upgrade-steps.ts'

/** A page with one broken sample, which proves that the compiler's errors are found. */
const control = {
  page: 'docs/control.md',
  text: [
    '```ts',
    "import { defineApp } from 'millrace/app'",
    '```',
    '```ts',
    'const app = defineApp()',
    'app.neverExisted()',
    '```',
  ].join('\n'),
}

let folder: string
let steps: string[]

beforeAll(() => {
  // inside the repository, where its samples find the packages that they import
  folder = mkdtempSync(join(root, '.docs-'))
  const git = (...args: string[]): Buffer => execFileSync('git', args, { cwd: root, maxBuffer: 1e8 })
  execFileSync('tar', ['-xf', '-', '-C', folder], {
    input: git('archive', lastRelease, 'README.md', 'docs', 'examples'),
  })
  const { version } = JSON.parse(String(git('show', `${lastRelease}:package.json`))) as { version: string }
  steps = stepsSince(version, readFileSync(join(root, 'CHANGELOG.md'), 'utf8'))
})
afterAll(() => rmSync(folder, { recursive: true, force: true }))

it("each sample of the last release's manual compiles, or has its upgrade step", async () => {
  writeFileSync(join(folder, control.page), control.text)
  const failures = await failingSamples(folder)
  expect(failures.get(`${control.page}:4`)).toEqual([expect.stringContaining('neverExisted')])
  failures.delete(`${control.page}:4`)
  expect(missingForSamples(failures, steps).join('\n\n')).toBe('')
}, 120_000)

it("each name in the last release's reference and settings is still there, or has its upgrade step", () => {
  const gone = namesGone(readReference(folder), readReference(root))
  expect(missingForNames(gone, steps).join('\n')).toBe('')
})
