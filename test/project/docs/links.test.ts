import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { llmsTxt } from '../../../scripts/llms-txt.ts'
import { writeSchemaFile } from '../../../scripts/schema-file.mjs'
import { root } from './support/code-blocks.ts'
import { deadLinksIn, pagesIn } from './support/dead-links.ts'

it('every link from one page to another leads to a page and a heading that exist', async () => {
  await writeSchemaFile()
  expect(deadLinksIn(root)).toEqual([])
})

it('llms.txt is what the sidebar makes: `npm run docs:code` writes it', () => {
  expect(readFileSync(join(root, 'llms.txt'), 'utf8')).toBe(llmsTxt())
})

it('llms.txt lists every page of the manual', () => {
  const manual = pagesIn(root).filter((page) => /^docs\/(?!index\.md|contributing\/)/.test(page))
  const listed = llmsTxt()
  expect(manual.filter((page) => !listed.includes(`](${page})`))).toEqual([])
})
