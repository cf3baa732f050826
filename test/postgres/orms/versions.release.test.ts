import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { beforeAll, describe, expect, it } from 'vitest'
import { runProgram } from '../../project/package/support/programs.ts'
import { extent } from '../../support/extent.ts'
import { timeout, useProject } from './support/other-project.ts'
import { slowVersions } from './support/versions.ts'

describe.each(extent(slowVersions.slice(-1), slowVersions))('%j', { timeout }, (versions) => {
  const prisma = versions['@prisma/client']
  const cursors = { 'pg-cursor': '2.22.1', 'pg-query-stream': '4.17.1' }
  const project = useProject({ ...versions, ...cursors, prisma, '@prisma/adapter-pg': prisma }, [
    '--legacy-peer-deps',
  ])

  beforeAll(async () => {
    const schema = join(project.folder(), 'schema.prisma')
    // Prisma 6 requires the URL here, and 7 refuses it
    if (prisma.startsWith('6.'))
      writeFileSync(
        schema,
        readFileSync(schema, 'utf8').replace('"postgresql"', '$&\nurl = env("DATABASE_URL")'),
      )
    // `generate` doesn't need the engine for migrations, but would download it
    const offline = { PRISMA_SCHEMA_ENGINE_BINARY: process.execPath, CHECKPOINT_DISABLE: '1' }
    await runProgram(project.folder(), ['node_modules/.bin/prisma', 'generate', '--no-hints'], offline)
  }, timeout)

  it('Q3: pass the contracts of transactions and drivers', async () => {
    const printed = await project.runContract([
      'test/postgres/orms/transactions.ci.test.ts',
      'test/postgres/orms/late-writes.ci.test.ts',
      'test/postgres/orms/app.test.ts',
      'test/postgres/orms/drizzle-batch.ci.test.ts',
      'test/postgres/orms/neon-steps.ci.test.ts',
      'test/postgres/contract/db.contract.test.ts',
      'test/events/table-changes/app-table.test.ts',
    ])
    for (const driver of ['node-postgres', 'postgres-js'])
      expect(printed).toMatch(new RegExp(`✓.*the database port on ${driver}`))
  })

  it('R2 R6: Prisma works in transaction steps', async () => {
    const files = ['test/work/steps/transactions.ci.test.ts', 'test/work/steps/pools.release.test.ts']
    expect(await project.runTests([...files, '-t', 'Prisma'])).toMatch(/✓.*Prisma, serializable/)
  })

  it('C1 R2: give exact rows or a clear error, whatever a handler does with its transaction', async () => {
    const clients = extent('Prisma|TypeORM|with Drizzle on (pg|its)', 'C1 R2')
    const printed = await project.runTests([
      'test/postgres/orms/lent-transactions.slow.test.ts',
      '-t',
      clients,
    ])
    expect(printed).toMatch(/✓.*a consumer with Prisma/)
  })

  it('C1 R2: run correct programs as they do without Millrace', async () => {
    expect(await project.runTests(['test/postgres/orms/oracle.slow.test.ts'])).toMatch(
      /✓.*correct programs with Prisma/,
    )
  })

  it("C1 R2: work in an app's own wrapper", async () => {
    const selection = ['test/postgres/orms/wrappers.slow.test.ts', '-t', 'Prisma|TypeORM|Drizzle|postgres.js']
    expect(await project.runTests(selection)).toMatch(/✓.*a wrapper of Prisma/)
  })

  it('R28: survive a freeze inside a transaction step', async () => {
    const selection = ['test/work/steps/frozen-workers.slow.test.ts', '-t', 'in a started app']
    expect(await project.runTests(selection)).toMatch(/✓.*R28/)
  })

  it('fit the published types', async () => {
    expect(await project.compile('main.ts')).toBe('')
  })
})
