// A database's encoding may lack any character but ASCII, so what Millrace itself sends to Postgres has no other.
import { readdirSync, readFileSync } from 'node:fs'
import { join, sep } from 'node:path'
import { transformSync } from 'esbuild'
import { expect, it } from 'vitest'
import { sqlFor } from '../../../src/postgres/db/migrate/migration-file.ts'
import { readMigrationFiles } from '../../../src/postgres/db/migrate/node-files.ts'

const src = join(import.meta.dirname, '../../../src')

/** Files and folders whose other characters never become a part of our statements. */
const exempt = [
  // for terminals, logs and responses
  'cli/',
  'runtime/node/describe-attempt.ts',
  'runtime/node/open-database',
  'postgres/embedded/',
  'postgres/gateway/',
  'server/http/openapi/',
  'server/http/problem.ts',
  'server/mcp/',
  'base/api/webhook-auth.ts',
  'admin/settings/named-databases.ts',
  'webhooks/sending/targets/allowed-targets.ts',
  // for Slack and Discord
  'webhooks/chat/',
  // to recognize input
  'app/adapters/node-express.ts',
  'postgres/db/address/read-certificates.ts',
]

/** It stands for an invalid character in somebody else's text, which is stored with `withEscapes`. */
const replacement = '\ufffd'

it('the texts in src are ASCII', () => {
  const found = readdirSync(src, { recursive: true, encoding: 'utf8' })
    .map((path) => path.replaceAll(sep, '/'))
    .filter((path) => path.endsWith('.ts') && !exempt.some((start) => path.startsWith(start)))
    .filter((path) => {
      const source = readFileSync(join(src, path), 'utf8')
      if (!/\P{ASCII}|\\[ux]/u.test(source)) return false
      // this drops comments, and resolves escapes, except those of regular expressions
      const { code } = transformSync(source, { loader: 'ts', charset: 'utf8', minifyWhitespace: true })
      return /\P{ASCII}/u.test(code.replaceAll(replacement, ''))
    })
  expect(found).toEqual([])
})

it('migrations are sent as ASCII', async () => {
  const files = await readMigrationFiles()
  expect(files.filter((file) => /\P{ASCII}/u.test(sqlFor(file, 'a'))).map(({ name }) => name)).toEqual([])
})
