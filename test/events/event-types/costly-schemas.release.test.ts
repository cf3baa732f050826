import { expect, it } from 'vitest'
import { budgetFor } from '../../../src/base/json/validation/check.ts'
import { compileSchema } from '../../../src/base/json/validation/compile-schema.ts'
import { costly } from './support/costly-schemas.ts'
import type { Schema } from './support/schemas.ts'

function cpuMsOf(schema: Schema, item: unknown): number {
  const before = process.cpuUsage()
  compileSchema(schema)([item], budgetFor(1))
  return process.cpuUsage(before).user / 1000
}

it.each(Object.keys(costly))('the check of an event ends within a second: %s', (name) => {
  const [schema, item] = costly[name]!()
  expect(Buffer.byteLength(JSON.stringify(schema))).toBeLessThanOrEqual(64 * 1024)
  expect(Buffer.byteLength(JSON.stringify([item]))).toBeLessThanOrEqual(4 * 1024 * 1024)
  // a busy machine can slow down one try
  expect([1, 2, 3].some(() => cpuMsOf(schema, item) < 1000)).toBe(true)
})
