import { execFileSync } from 'node:child_process'
import { mkdirSync, mkdtempSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import fc from 'fast-check'
import { afterAll, beforeAll, expect, it } from 'vitest'
import { budgetFor } from '../../../src/base/json/validation/check.ts'
import { compileStored, type compileSchema } from '../../../src/base/json/validation/compile-schema.ts'
import { libraryCases, libraryValues } from '../../events/event-types/support/library-cases.ts'
import { schema, shared, value, type Schema } from '../../events/event-types/support/schemas.ts'
import { casesFor } from '../../system/fuzz/cases.ts'
import { lastRelease } from './support/releases.ts'

const root = fileURLToPath(new URL('../../../', import.meta.url))
let folder: string
let compileBefore: typeof compileSchema

beforeAll(async () => {
  mkdirSync(join(root, '.build'), { recursive: true })
  folder = mkdtempSync(join(root, '.build', 'last-validator-'))
  const input = execFileSync('git', ['archive', lastRelease, 'src/base'], { cwd: root, maxBuffer: 1e8 })
  execFileSync('tar', ['-xf', '-', '-C', folder], { input })
  compileBefore = (await import(join(folder, 'src/base/json/validation/compile-schema.ts'))).compileSchema
})
afterAll(() => rmSync(folder, { recursive: true }))

function expectSameMistakes(stored: Schema, values: unknown[]): void {
  const [before, now] = [compileBefore(stored), compileStored(stored)]
  expect(
    values.map((one) => now(one)),
    JSON.stringify(stored),
  ).toEqual(values.map((one) => before(one)))
}

it('the schemas of Zod, Valibot and ArkType find the same mistakes as in the last release', () => {
  for (const one of libraryCases) expectSameMistakes(one.schema, libraryValues)
})

it('generated schemas find the same mistakes as in the last release', () => {
  const property = fc.property(schema, fc.array(value, { minLength: 10 }), (generated, values) =>
    expectSameMistakes({ ...generated, ...shared }, values),
  )
  fc.assert(property, { numRuns: casesFor(1000) })
})

it('a large batch of texts with patterns has as much room as in the last release', () => {
  for (const { name, schema: stored, accepts } of libraryCases.filter((one) => 'pattern' in one.schema)) {
    const values = libraryValues.filter((one) => accepts(one) && /^[ -~]{5,}$/.test(String(one)))
    const [before, now] = [compileBefore(stored), compileStored(stored)].map((validate) => {
      const budget = budgetFor(1)
      for (const one of values) validate(one, budget)
      return budgetFor(1).steps - budget.steps
    })
    // the parser of URLs checks an IPv6 address, and its time counts too
    if (stored.format === 'ipv6') continue
    expect(now, name).toBeLessThanOrEqual(before! * 1.1)
  }
})
