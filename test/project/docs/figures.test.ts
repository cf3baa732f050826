import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { readResults } from '../../../bench/harness/results.ts'
import { withFigures } from '../../../bench/report/copy-figures.ts'
import { quotesOf } from '../../../bench/report/quotes.ts'
import { root } from './support/code-blocks.ts'

it.each(Object.entries(quotesOf(await readResults())))(
  "%s has the bench's figures: `node bench/report.ts` copies them",
  (path, quotes) => {
    const page = readFileSync(join(root, path), 'utf8')
    expect(page).toBe(withFigures(page, quotes))
  },
)

it('quotes one machine and one version, and the page of figures names both', async () => {
  const results = await readResults()
  const { version, machine } = results.find(({ part }) => part === 'costs')!
  const alike = results.filter((result) => result.version === version && result.machine.cpu === machine.cpu)
  expect(quotesOf(alike)).toEqual(quotesOf(results))
  const page = readFileSync(join(root, 'docs/choosing/performance.md'), 'utf8')
  expect(page).toContain(`Millrace ${version}`)
  expect(page).toContain(machine.cpu)
})

it('replaces the figures of a passage, and nothing around them', () => {
  const page = '| 16 callers (`pg`)   | 1,200 | 3.5 ms |\n\nOf 20, it\ntook 7.'
  expect(
    withFigures(page, [
      ['callers (`pg`) | # | # ms', 987.6, 12.34],
      ['it took #', 12_345],
    ]),
  ).toBe('| 16 callers (`pg`)   | 988 | 12.3 ms |\n\nOf 20, it\ntook 12,300.')
})

it('refuses a passage that was reworded, or stands twice', () => {
  expect(() => withFigures('It needs 3 ms.', [['takes # ms', 4]])).toThrow('0 times')
  expect(() => withFigures('A takes 3 ms. B takes 5 ms.', [['takes # ms', 4]])).toThrow('2 times')
})
