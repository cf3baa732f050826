import { expect, it } from 'vitest'
import { textProblems } from '../../../scripts/sql-texts.mjs'

const exists = (path: string): boolean => path === 'src/here.ts'

it('a path in a comment has to exist', () => {
  const text = `-- See src/here.ts.\nSELECT 'src/data'; -- as in src/gone.ts, and https://a.example/docs/b\n`
  expect(textProblems('a.sql', text, exists)).toEqual(["a.sql:2 names src/gone.ts, which doesn't exist"])
})

it('SQL is ASCII, also in comments', () => {
  expect(textProblems('a.sql', 'NULL;\n-- and so on …\n', exists)).toEqual([
    expect.stringContaining('a.sql:2 is not ASCII'),
  ])
})

it('a function of webhooks has at most 260 lines', () => {
  const problemsOf = (lines: number) =>
    textProblems('drizzle/functions/webhooks/a.sql', 'NULL;\n'.repeat(lines), exists)
  expect([problemsOf(260), problemsOf(261)]).toEqual([[], [expect.stringContaining('has 261 lines')]])
})

it("a function's name doesn't end in a number", () => {
  const problemsOf = (name: string) => textProblems(`drizzle/functions/base/${name}.sql`, 'NULL;', exists)
  for (const name of ['append_2', 'append_v2', 'append2'])
    expect(problemsOf(name)).toEqual([expect.stringContaining('ends in a number')])
  expect(problemsOf('sha256_of')).toEqual([])
})
