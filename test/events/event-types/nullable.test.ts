import { expect, it } from 'vitest'
import { compileSchema } from '../../../src/base/json/validation/compile-schema.ts'
import { withoutNullable } from '../../../src/base/json/without-nullable.ts'
import { typescriptOf } from '../../../src/cli/types/typescript-of.ts'
import { typeOf } from './support/compile.ts'

const $defs = { name: { type: 'string' } }
const ref = { $ref: '#/$defs/name' }

it.each([
  [{ type: 'string' }, 'string | null'],
  [{ type: 'string', enum: ['a'] }, '"a" | null'],
  [ref, 'MadeName | null'],
  [{ allOf: [ref] }, 'MadeName | null'],
  [{ oneOf: [ref, { type: 'boolean' }] }, 'MadeName | boolean | null'],
])('`nullable` allows null, and nothing else, beside %j', (field, typescript) => {
  const schemaWith = (nullable: boolean) => ({ properties: { enum: { ...field, nullable } }, $defs })
  const schema = schemaWith(true)
  expect(JSON.stringify(withoutNullable(schema))).not.toContain('nullable')
  for (const validate of [compileSchema(schema), compileSchema(withoutNullable(schema))])
    expect(['a', null, 1].map((value) => validate({ enum: value }) === null)).toEqual([true, true, false])
  expect(compileSchema(schemaWith(false))({ enum: null })).not.toBeNull()
  expect(typescriptOf('s', [typeOf('made', { schema })])).toContain(`enum?: ${typescript}\n`)
})

it('leaves data and fields that are called `nullable` alone', () => {
  const schema = { properties: { nullable: true, column: { const: { nullable: true } } } }
  expect(withoutNullable(schema)).toEqual(schema)
})

it("refuses OpenAPI 3.0's other forms that JSON Schema reads differently", () => {
  for (const schema of [
    { minimum: 0, exclusiveMinimum: true },
    { maximum: 0, exclusiveMaximum: true },
  ])
    expect(() => compileSchema(schema)).toThrow('must be a number')
  expect(() => compileSchema({ $ref: '#/components/schemas/Order' })).toThrow('points to nothing')
})
