import { execFileSync } from 'node:child_process'
import { readFile, writeFile } from 'node:fs/promises'
import { fileURLToPath } from 'node:url'
import type { PartResult } from '../harness/results.ts'
import { withFigures } from './copy-figures.ts'
import { withCostTable } from './cost-table.ts'
import { withBlock } from './markdown.ts'
import { assertOneOrigin, originText } from './origin.ts'
import { quotesOf, withOrigin } from './quotes.ts'
import { comparisonTable, peersAheadList, topicTable } from './tables.ts'
import { comparisons, topics } from './topics.ts'

const root = fileURLToPath(new URL('../../', import.meta.url))
const readme = new URL('../README.md', import.meta.url)

/** Writes the tables into bench/README.md between their marks, and updates the pages that quote a figure. */
export async function writeReport(results: readonly PartResult[]): Promise<void> {
  assertOneOrigin(results)
  const blocks = [
    ['origin', originText(results)],
    ...Object.entries(comparisons).map(([name, rows]) => [name, comparisonTable(rows, results)]),
    ...Object.entries(topics).map(([name, parts]) => [name, topicTable(parts, results)]),
    ['ahead', peersAheadList(results)],
  ]
  const page = await readFile(readme, 'utf8')
  await writeFile(
    readme,
    blocks.reduce((text, [name, content]) => withBlock(text, name!, content!), page),
  )
  await writeManual(results)
}

async function writeManual(results: readonly PartResult[]): Promise<void> {
  const change = async (path: string, edit: (page: string) => string): Promise<void> =>
    writeFile(root + path, edit(await readFile(root + path, 'utf8')))
  const pages = quotesOf(results)
  for (const [path, quotes] of Object.entries(pages)) await change(path, (page) => withFigures(page, quotes))
  const costs = results.find(({ part }) => part === 'costs')!
  await change('docs/choosing/performance.md', (page) => withOrigin(withCostTable(page, costs), costs))
  execFileSync('npx', ['oxfmt', ...Object.keys(pages)], { cwd: root, shell: process.platform === 'win32' })
}
