import { appendFileSync, mkdirSync, readdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { afterEach, beforeEach, describe, expect, it } from 'vitest'
import { readFunctions } from '../../../scripts/sql-sources.mjs'
import { routinesOf } from '../../../src/postgres/db/migrate/changed-routines.ts'
import { objectsOf } from '../../../src/postgres/db/migrate/objects.ts'
import { readMigrationFiles } from '../../../src/postgres/db/migrate/node-files.ts'
import { copySources, type Sources } from './support/sources.ts'

// drizzle-kit is a process of its own, which takes its time on a busy machine
describe('npm run db:generate', { timeout: 120_000 }, () => {
  let sources: Sources
  beforeEach(() => {
    sources = copySources()
  })
  afterEach(() => sources.remove())

  const generated = async (...flags: string[]): Promise<string> => {
    expect(await sources.generate(...flags)).toMatchObject({ code: 0 })
    return (await readMigrationFiles(sources.folder)).at(-1)!.sql
  }

  const snapshots = (): string[] =>
    readdirSync(join(sources.folder, 'meta')).filter((file) => file.endsWith('_snapshot.json'))

  it('finds nothing to do, and says so', async () => {
    const files = readdirSync(sources.folder)
    for (const flags of [['--check'], []])
      expect(await sources.generate(...flags)).toMatchObject({
        code: 0,
        out: expect.stringMatching(/^The migrations make all/),
      })
    expect(readdirSync(sources.folder)).toEqual(files)
  })

  it('writes exactly the functions that changed, what they call first', async () => {
    sources.edit('wake_stream', ['BEGIN\n', 'BEGIN\n  -- louder\n'])
    sources.edit('append', ['BEGIN\n', 'BEGIN\n  PERFORM "millrace"."zeta"();\n'])
    sources.copy('last_offset', 'zeta')
    expect(await sources.generate('--check')).toMatchObject({
      code: 1,
      out: expect.stringContaining('  -- louder'),
    })
    const text = await generated('--name=louder')
    expect(text).toMatch(/^-- Compatible with processes that know 0097_older_grants\.\n/)
    expect(objectsOf([{ name: '', sql: text }]).map(({ name }) => name)).toEqual([
      'zeta',
      'append',
      'wake_stream',
    ])
    expect(text).toContain('REVOKE ALL ON FUNCTION "millrace"."append"(')
    expect(snapshots()).toHaveLength(1)
    expect(await sources.generate('--check')).toMatchObject({ code: 0 })
  })

  it('needs no migration for a function that has moved to another folder', async () => {
    mkdirSync(join(sources.folder, 'functions', 'other'))
    renameSync(sources.pathOf('append'), join(sources.folder, 'functions', 'other', 'append.sql'))
    expect(await sources.generate('--check')).toMatchObject({ code: 0 })
  })

  it('needs no migration for the same settings in another form, or for the comment at the top', async () => {
    sources.edit(
      'read_events',
      ['-- Reads', '-- Quickly reads'],
      ['(cached_plan, index_scans, index_order)', '(index_scans, cached_plan)\n  SET enable_sort = off'],
    )
    expect(await sources.generate('--check')).toMatchObject({ code: 0 })
  })

  it('writes every function that uses a changed planner set, also through another set', async () => {
    const path = join(sources.folder, 'planner-sets.sql')
    writeFileSync(path, readFileSync(path, 'utf8').replace('index_order: ', "$&SET work_mem = '8MB' "))
    const users = [...readFunctions(sources.folder)]
      .filter(([, file]) =>
        /^PLANNER .*index_(order|walk)/m.test(readFileSync(join(sources.folder, file.path), 'utf8')),
      )
      .map(([name]) => name)
    const written = routinesOf([{ name: '', sql: await generated() }])
    expect(Array.from(written.keys(), (name) => name.split(' ')[1]).toSorted()).toEqual(users)
    expect(written.get('function ready_messages')).toContain("SET work_mem = '8MB'")
  })

  it.each([
    ['(cached_plans,', ': there is no planner set "cached_plans". drizzle/planner-sets.sql has no_jit, '],
    ['(no_jit, cached_plan,', ' sets jit twice'],
    ['cached_plan,', ': write PLANNER (a, b)'],
  ])('refuses PLANNER %s …', async (start, problem) => {
    sources.edit('read_events', ['(cached_plan,', start])
    const refused = { code: 1, out: expect.stringContaining(`/read_events.sql${problem}`) }
    expect(await sources.generate()).toMatchObject(refused)
  })

  it('notices a REVOKE that was taken away', async () => {
    const path = sources.pathOf('append')
    writeFileSync(path, readFileSync(path, 'utf8').replace(/\nREVOKE .*\n/, ''))
    expect(await sources.generate('--check')).toMatchObject({ code: 1 })
  })

  it.each<[string, [string, string]]>([
    ['argument', ['p_lease_ms integer,', 'p_lease_ms integer, p_more text,']],
    ['column of the result', ['o_key text,', 'o_key text, o_more text,']],
  ])('refuses one more %s: it needs a new function', async (_, change) => {
    sources.edit('claim_messages', change)
    const refused = {
      code: 1,
      out: expect.stringContaining('/claim_messages.sql: its arguments or its result'),
    }
    expect(await sources.generate()).toMatchObject(refused)
  })

  const lastName = async (): Promise<string> => (await readMigrationFiles(sources.folder)).at(-1)!.name

  it('keeps a function and a column that have left the source for one release, and then drops them', async () => {
    const drops = [
      'ALTER TABLE "millrace"."locks" DROP COLUMN "old";',
      'DROP FUNCTION "millrace"."offset_at";',
    ]
    const dropsIn = (text: string): string[] => text.split('\n').filter((line) => drops.includes(line))
    sources.drop('offset_at')
    sources.hadColumn({ notNull: false })
    const first = await generated()
    expect(dropsIn(first)).toEqual([])
    expect(first).toContain(`-- The next release runs: ${drops[0]}`)
    sources.edit('wake_stream', ['BEGIN\n', 'BEGIN\n  -- louder\n'])
    expect(dropsIn(await generated())).toEqual([])

    const released = await lastName()
    expect(await sources.generate('--oldest=0001_typo')).toMatchObject({ code: 1 })
    const next = await generated(`--oldest=${released}`)
    expect(next.split('\n', 1)).toEqual([`-- Compatible with processes that know ${released}.`])
    expect(dropsIn(next)).toEqual(drops)
    expect(await sources.generate('--check', `--oldest=${await lastName()}`)).toMatchObject({ code: 0 })
  })

  it('does not drop a function that has come back', async () => {
    const path = sources.pathOf('offset_at')
    const text = readFileSync(path)
    sources.drop('offset_at')
    await generated()
    writeFileSync(path, text)
    expect(await generated()).toContain('CREATE OR REPLACE FUNCTION "millrace"."offset_at"(')
    sources.edit('wake_stream', ['BEGIN\n', 'BEGIN\n  -- louder\n'])
    expect(await generated(`--oldest=${await lastName()}`)).not.toContain(
      'DROP FUNCTION "millrace"."offset_at"',
    )
  })

  it('refuses to remove a column that inserts have to fill', async () => {
    sources.hadColumn({ notNull: true })
    const refused = { code: 1, out: expect.stringContaining('locks.old stays until the next release') }
    expect(await sources.generate()).toMatchObject(refused)
  })

  it('refuses to go on from a migration that was changed', async () => {
    appendFileSync(join(sources.folder, '0000_baseline.sql'), '-- more\n')
    const refused = { code: 1, out: expect.stringContaining('0000_baseline was changed') }
    expect(await sources.generate()).toMatchObject(refused)
  })

  it('completes a migration of `drizzle-kit generate`, and `drizzle-kit check` accepts the result', async () => {
    const path = join(sources.folder, 'meta', snapshots()[0]!)
    const snapshot = JSON.parse(readFileSync(path, 'utf8'))
    delete snapshot.tables['millrace.installation'].columns.environment
    writeFileSync(path, JSON.stringify(snapshot))
    sources.edit('wake_stream', ['BEGIN\n', 'BEGIN\n  -- louder\n'])
    await sources.kit('generate', '--name=by_kit')
    expect(await generated()).toMatch(
      /^-- Compatible with .*\nALTER .* ADD COLUMN "environment"[^]*-- louder/,
    )
    expect((await readMigrationFiles(sources.folder)).at(-1)?.name).toMatch(/_by_kit$/)
    expect(snapshots()).toHaveLength(1)
    expect(await sources.kit('check')).toMatchObject({ code: 0, out: expect.stringContaining('fine') })
  })
})
