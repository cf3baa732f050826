import { expect, it, onTestFinished } from 'vitest'
import { startApiServer } from '../support/api-server.ts'
import { createTestDatabase } from '../support/database.ts'
import { folderWith } from '../support/folder-with.ts'
import { envOf, run, start } from './support/run.ts'

async function serve() {
  const server = await startApiServer()
  onTestFinished(() => server.close())
  return server
}

async function emptyDatabase(): Promise<string> {
  const { url, drop } = await createTestDatabase()
  onTestFinished(drop)
  return url
}

const different = 'lead to different databases'

it('`migrate` installs nothing if the two addresses lead to different databases, and `doctor` warns', async () => {
  const [server, empty] = [await serve(), await emptyDatabase()]
  const env = { ...envOf(server), DATABASE_URL: server.databaseUrl, DATABASE_URL_UNPOOLED: empty }
  expect(await run(['migrate'], { env })).toEqual({
    code: 1,
    out: '',
    err: expect.stringContaining(different),
  })
  expect((await run(['migrate', '--dry-run'], { env: { DATABASE_URL: empty } })).out).toMatch(
    /^would apply 0000/,
  )
  expect((await run(['doctor'], { env })).out).toMatch(/! pooler .*different databases[^]*! wakes +polling/)
})

it('`migrate` warns and names the direct address if that has the tables, or overrides a file', async () => {
  const { databaseUrl: DATABASE_URL } = await serve()
  const cwd = folderWith({ '.env': `DATABASE_URL=${DATABASE_URL}` })
  for (const options of [
    { env: { DATABASE_URL, DATABASE_URL_UNPOOLED: (await serve()).databaseUrl } },
    { cwd, env: { DATABASE_URL_UNPOOLED: await emptyDatabase() } },
  ]) {
    const { code, out } = await run(['migrate', '--dry-run'], options)
    expect([code, out]).toEqual([0, expect.stringContaining(different)])
    expect(out).toContain(`${new URL(options.env.DATABASE_URL_UNPOOLED).pathname} (DATABASE_URL_UNPOOLED)`)
  }
})

it('`migrate` only names the mismatch if DATABASE_URL is new, and the direct address is still the old one', async () => {
  const [DATABASE_URL, { databaseUrl: DATABASE_URL_UNPOOLED }] = [await emptyDatabase(), await serve()]
  const cwd = folderWith({
    '.env': `DATABASE_URL=${DATABASE_URL}\nDATABASE_URL_UNPOOLED=${DATABASE_URL_UNPOOLED}`,
  })
  for (const options of [{ env: { DATABASE_URL, DATABASE_URL_UNPOOLED } }, { cwd, env: { DATABASE_URL } }]) {
    const { code, out, err } = await run(['migrate'], options)
    expect([code, out]).toEqual([1, ''])
    expect(err).toMatch(/^.*lead to different databases: correct one of them.*\n$/)
  }
})

it('`migrate` only reads the database of a direct address that overrides a file', async () => {
  const cwd = folderWith({ '.env': `DATABASE_URL=${await emptyDatabase()}` })
  const env = { DATABASE_URL_UNPOOLED: await emptyDatabase() }
  for (const result of ['were applied', 'is up to date'])
    expect(await run(['migrate'], { cwd, env })).toMatchObject({
      code: 0,
      out: expect.stringContaining(result),
    })
})

it('a first `migrate` accepts two addresses of one database, and prints the name that it gives', async () => {
  const DATABASE_URL = await emptyDatabase()
  const direct = new URL(DATABASE_URL)
  direct.searchParams.set('application_name', 'direct')
  const env = { DATABASE_URL, DATABASE_URL_UNPOOLED: direct.href, MILLRACE_ENVIRONMENT: 'prodution' }
  expect((await run(['migrate'], { env })).out).toMatch(/^applied[^]*✓ the database is named "prodution"\n$/)
  expect((await run(['migrate'], { env })).out).not.toContain('named')
})

it.each([
  [{ MILLRACE_SLEEP: '1' }, true],
  [{ MILLRACE_SLEEP: '1', MILLRACE_DOORBELL_SECRET: 'c41f9a07be52d8361e0b7f94a2d5' }, false],
  [{}, false],
])('`forward` with %j warns that nobody can wake it: %s', async (settings, warns) => {
  const env = { ...settings, DATABASE_URL: (await serve()).databaseUrl, MILLRACE_DOORBELL_PORT: '0' }
  const command = start(['forward'], { env })
  await command.until((out) => out.includes('Delivering')).finally(command.interrupt)
  await command.done
  expect(command.out().includes('without MILLRACE_DOORBELL_SECRET')).toBe(warns)
})
