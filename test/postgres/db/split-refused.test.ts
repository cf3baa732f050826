import { expect, it } from 'vitest'
import { splitRefused } from '../../../src/postgres/db/split-refused.ts'
import { translateError } from '../../../src/postgres/db/translate-error.ts'

const where = 'PL/pgSQL function millrace.write_outcomes'

async function split(errorOf: (items: number[]) => object | false) {
  const statements: number[][] = []
  const failed: number[][] = []
  await splitRefused(
    [1, 2, 3, 4],
    async (items) => {
      statements.push(items)
      const error = errorOf(items)
      if (error) throw translateError({ message: 'no', ...error })
    },
    (items) => failed.push(items),
  )
  return { statements, failed }
}

it.each(['22P05', '23514', '54000', 'P0001', '42P10', 'MR006', 'ZZ001'])(
  'D6: after %s, only the item at fault fails, and the others keep their order',
  async (code) => {
    expect(await split((items) => items.includes(2) && { code, where })).toEqual({
      statements: [[1, 2, 3, 4], [1, 2], [1], [2], [3, 4]],
      failed: [[2]],
    })
  },
)

it.each([
  ['an outage', { code: '57P01', where }],
  ['a lost connection', { code: 'ECONNRESET' }],
  ['a full disk', { code: '53100', where }],
  ['a standby', { code: '25006', where }],
  ['a missing grant', { code: '42501', where }],
  ['a missing migration', { code: '42P01', where }],
  ['a full queue of notifications, after the commit', { code: '54000' }],
])('D6: %s costs one statement', async (_, error) => {
  expect(await split(() => error)).toEqual({ statements: [[1, 2, 3, 4]], failed: [[1, 2, 3, 4]] })
})

it('D6: an outage in the middle of a split ends it', async () => {
  expect(await split((items) => ({ code: items.length === 4 ? '23514' : '57P01' }))).toEqual({
    statements: [
      [1, 2, 3, 4],
      [1, 2],
    ],
    failed: [[1, 2, 3, 4]],
  })
})
