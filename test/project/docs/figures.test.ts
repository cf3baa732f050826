import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { readResults } from '../../../bench/harness/results.ts'
import { withFigures } from '../../../bench/report/copy-figures.ts'
import { assertOneOrigin, originOf, originText } from '../../../bench/report/origin.ts'
import { quotesOf, withOrigin } from '../../../bench/report/quotes.ts'
import { root } from './support/code-blocks.ts'

it.each(Object.entries(quotesOf(await readResults())))(
  "%s has the bench's figures: `node bench/report.ts` copies them",
  (path, quotes) => {
    const page = readFileSync(join(root, path), 'utf8')
    expect(page).toBe(withFigures(page, quotes))
  },
)

it('keeps results of one version and one machine, and both pages of figures name them', async () => {
  const results = await readResults()
  expect(new Set(results.map(originOf)).size).toBe(1)
  const page = readFileSync(join(root, 'docs/choosing/performance.md'), 'utf8')
  expect(page).toBe(withOrigin(page, results[0]!))
  expect(readFileSync(join(root, 'bench/README.md'), 'utf8')).toContain(originText(results))
})

it("writes a result's version and machine into the page of figures", async () => {
  const [result] = await readResults()
  const machine = { ...result!.machine, cpu: 'Chip', cores: 8, node: 'v26.1.0', postgres: '19.2 on arm' }
  const page = '# Title\n\nAll figures on this page are for another version.\nYour rates will differ.'
  expect(withOrigin(page, { ...result!, version: '7.0.0', machine })).toBe(
    '# Title\n\nAll figures on this page are for Millrace 7.0.0, and come from one machine. On it, Node 26, Postgres 19 and the endpoints share 8 cores (Chip).\nYour rates will differ.',
  )
  expect(() => withOrigin('# Title', result!)).toThrow("doesn't name its version")
})

it('refuses a report that mixes versions or machines, and names the parts to run again', async () => {
  const [result] = await readResults()
  const newest = { ...result!, startedAt: '2100-01-01T00:00:00.000Z' }
  const alike = { ...result!, machine: { ...result!.machine, loadBefore: 99 } }
  const older = { ...result!, part: 'older', version: '0.0.1' }
  const elsewhere = { ...result!, part: 'elsewhere', machine: { ...result!.machine, cpu: 'Chip' } }
  expect(() => assertOneOrigin([alike, newest])).not.toThrow()
  expect(() => assertOneOrigin([older, alike, newest, elsewhere])).toThrow(
    '`npm run bench -- older elsewhere`',
  )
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
