// A database's encoding may lack any character but ASCII, so what Millrace itself sends to Postgres has no other.
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { transformSync } from 'esbuild'
import { expect, it } from 'vitest'
import { sqlFor } from '../../../src/postgres/db/migrate/migration-file.ts'
import { readMigrationFiles } from '../../../src/postgres/db/migrate/node-files.ts'

const src = join(import.meta.dirname, '../../../src')

it('the statements in src are ASCII', () => {
  const found = readdirSync(src, { recursive: true, encoding: 'utf8' })
    // commands print other characters to the terminal
    .filter((path) => path.endsWith('.ts') && !path.startsWith('cli'))
    .filter((path) => {
      const source = readFileSync(join(src, path), 'utf8')
      if (!/\bsql[`.]|Statement\(/.test(source) || !/\P{ASCII}|\\[ux]/u.test(source)) return false
      // this drops comments, and resolves escapes, except those of regular expressions
      const { code } = transformSync(source, { loader: 'ts', charset: 'utf8', minifyWhitespace: true })
      // U+FFFD stands for an invalid character in somebody else's text, which is stored with `withEscapes`
      return /\P{ASCII}/u.test(code.replaceAll('\ufffd', ''))
    })
  expect(found).toEqual([])
})

it('migrations are sent as ASCII', async () => {
  const files = await readMigrationFiles()
  expect(files.filter((file) => /\P{ASCII}/u.test(sqlFor(file, 'a'))).map(({ name }) => name)).toEqual([])
})
