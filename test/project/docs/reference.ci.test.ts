import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { readSubjects } from '../../../scripts/reference/read-types.ts'
import { renderPages } from '../../../scripts/reference/render.ts'
import { root } from './support/code-blocks.ts'

const subjects = readSubjects()

it('the reference is what the comments make: `npm run docs:code` writes it', () => {
  const pages = renderPages(subjects)
  expect(pages.size).toBe(4)
  for (const [file, text] of pages)
    expect(readFileSync(join(root, 'docs/reference', file), 'utf8')).toBe(text)
})

it('the generator reports a new call, a missing description or example, and a wrong default', () => {
  const changed = structuredClone(subjects)
  const create = changed.calls.get('webhooks.create')!
  const option = (name: string) => create.parameters[0]!.fields.find((field) => field.name === name)!
  changed.calls.set('webhooks.clone', create)
  Object.assign(create.comment, { summary: '', example: '' })
  option('from').summary = 'Default: `now`.'
  option('maxAttempts').summary = 'Attempts: 1 to 50, default 100.'
  for (const problem of [
    'webhooks.clone has no place',
    'webhooks.create has no description',
    'webhooks.create has no @example',
    'from has no description',
    'the default of maxAttempts is 10, not 100',
  ])
    expect(() => renderPages(changed)).toThrow(problem)
})
