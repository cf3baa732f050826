import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { root } from '../docs/support/code-blocks.ts'
import { filesIn } from '../../cli/init/support/init.ts'

const folder = 'examples/hono-drizzle-neon'
const files = filesIn(join(root, folder))

const payments = 'src/payments.ts'
const sources = Object.keys(files).filter((path) => path.startsWith('src/') && path !== 'src/schema.ts')

it.each([
  ['the Worker', 70, sources.filter((path) => path !== payments)],
  ['its change of state', 25, [payments]],
])('%s has at most %i lines beyond the schema, with the empty ones', (_, lines, code) => {
  const text = code.map((path) => files[path]).join('')
  expect(text).not.toMatch(/-ignore|^.{85}/m)
  expect(text.match(/\n/g)!.length).toBeLessThanOrEqual(lines)
})

it('the page shows every file of the example, except one that it names', () => {
  const page = readFileSync(join(root, 'docs/start/hono-drizzle-neon.md'), 'utf8')
  const notShown = Object.keys(files).filter((path) => !page.includes(`<!-- ${folder}/${path} -->`))
  expect(notShown.toSorted()).toEqual(['package.json'])
  for (const text of [...notShown, JSON.parse(files['package.json']).scripts.deploy])
    expect(page).toContain(`\`${text}\``)
})
