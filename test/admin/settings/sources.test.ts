import { join } from 'node:path'
import { Readable } from 'node:stream'
import { describe, expect, it, onTestFinished } from 'vitest'
import { forDevelopment, settingsIn, startingEmbedded } from '../../../src/cli/chosen-database.ts'
import { findServer } from '../../../src/cli/connection.ts'
import type { Io } from '../../../src/cli/io.ts'
import { readText } from '../../../src/cli/files/source.ts'
import { withEnvFiles, type Variables } from '../../../src/runtime/node/env-files.ts'
import { withLocalKeys } from '../../../src/runtime/node/local-keys.ts'
import { readSettings } from '../../../src/admin/settings/settings.ts'
import { run } from '../../cli/support/run.ts'
import { createTestDatabase } from '../../support/database.ts'
import { folderWith, savedAs, type Files } from '../../support/folder-with.ts'

/** What a command gets in a folder with these files, and what it is warned of. */
function inFolder(files: Files, real: Variables = {}): Io & { said: string[] } {
  const [cwd, said] = [folderWith(files), [] as string[]]
  const write = (line: string): void => void said.push(line)
  const found = withEnvFiles({ MILLRACE_DATA_DIR: join(cwd, '.millrace'), ...real }, cwd, write)
  return { ...found, cwd, said, stderr: { write }, signal: new AbortController().signal } as never
}

const [home, eu] = ['postgres://a.test/home?application_name=x', 'postgres://b.test/eu']
const key = 'Key-9f3k2m8x7q1w5z'

describe.each(savedAs)('a file in %s', (_name, save) => {
  it('gives settings', () => {
    const io = inFolder({ '.env': save(`DATABASE_URL="${eu}" # é\n\n  export MILLRACE_LISTEN = False\n`) })
    expect(settingsIn(io)).toMatchObject({ databaseUrl: eu, listen: false })
    expect(io.said).toEqual([])
  })

  it('gives data, also byte by byte', async () => {
    const io = inFolder({ data: save('"é😀"') })
    expect(await readText(io, join(io.cwd, 'data'))).toBe('"é😀"')
    const bytes = Array.from(save('"é😀"'), (byte) => Buffer.of(byte))
    expect(await readText({ ...io, stdin: Readable.from(bytes) as never }, '-')).toBe('"é😀"')
  })
})

describe('.env files', () => {
  it('yield to the environment and to each other, and keep PORT for the app', () => {
    const files = {
      '.env': 'MILLRACE_A=4\nMILLRACE_B=4\nMILLRACE_C=4\nMILLRACE_D=4\nPORT=3000',
      '.env.local': 'MILLRACE_B=3\nMILLRACE_C=3',
      '.dev.vars': 'MILLRACE_A=2\nMILLRACE_B=2',
    }
    const { env } = inFolder(files, { MILLRACE_A: '', MILLRACE_DATA_DIR: undefined })
    expect(env).toEqual({ MILLRACE_A: '', MILLRACE_B: '2', MILLRACE_C: '3', MILLRACE_D: '4' })
  })

  it('never mix the settings of two databases', () => {
    const files = {
      '.env': `DATABASE_URL=${home}\nDATABASE_URL_UNPOOLED=${home}\nMILLRACE_ENCRYPTION_KEY=${key}`,
    }
    const under = (DATABASE_URL: string) => settingsIn(inFolder(files, { DATABASE_URL }))
    expect(under(eu)).toMatchObject({ databaseUrl: eu, directUrl: null, encryptionKey: null })
    expect(under(home)).toMatchObject({ directUrl: home, encryptionKey: key })
    expect(under('').databaseUrl).toBeNull()
    expect(settingsIn(inFolder({ ...files, '.env.local': `DATABASE_URL=${eu}` })).directUrl).toBeNull()
  })

  it('can refer to other variables', () => {
    const files = { '.env': 'WHO=app\nDATABASE_URL=postgres://$WHO:a$b\\$WHO@${HOST}/${NAME:-shop}' }
    expect(settingsIn(inFolder(files, { HOST: 'h' })).databaseUrl).toBe('postgres://app:a$b$WHO@h/shop')
    expect(() => settingsIn(inFolder(files))).toThrow('.env: DATABASE_URL refers to a variable')
  })

  it('keep a $ in a password, and run no command', () => {
    const files = { '.env': 'MILLRACE_A=pa$word$$\nMILLRACE_B=$(echo a)`echo b`\nMILLRACE_C=<${PW}>' }
    expect(inFolder(files, { PW: "$HOME$$\\$'", HOME: '/h' }).env).toMatchObject({
      MILLRACE_A: 'pa$word$$',
      MILLRACE_B: '$(echo a)`echo b`',
      MILLRACE_C: "<$HOME$$\\$'>",
    })
  })

  it('warn if a # cuts a key', () => {
    const { said } = inFolder({
      '.env': `MILLRACE_KEY=${key}#hush\nMILLRACE_A="a#b"\nMILLRACE_B=b # c\nC=c#d`,
    })
    expect(said).toEqual(['.env: MILLRACE_KEY ends at its #, which starts a comment outside of quotes'])
  })

  it('warn if they replace a variable inside single quotes, which other loaders keep', () => {
    const { env, said } = inFolder({
      '.env': `TEAM=acme\nMILLRACE_KEY='a$TEAM'\nMILLRACE_A="a$TEAM"\nMILLRACE_B='a$UNSET\\$'`,
    })
    expect([env.MILLRACE_KEY, env.MILLRACE_A, env.MILLRACE_B]).toEqual(['aacme', 'aacme', 'a$UNSET$'])
    expect(said).toEqual([expect.stringMatching(/^.env: a variable in MILLRACE_KEY is replaced despite/)])
  })

  it('name a setting whose value is not UTF-8, and mind no such comment or other variable', () => {
    const text = `# Café\nSHOP=Café\nMILLRACE_SLEEP=1 # é\nMILLRACE_KEY=café${key}`
    expect(inFolder({ '.env': Buffer.from(text, 'latin1') }).said).toEqual([
      expect.stringMatching(/^.env: MILLRACE_KEY is not UTF-8/),
    ])
    expect(inFolder({ '.env': text }).said).toEqual([])
  })

  it("mind no # in another variable's value", () => {
    const { env, said } = inFolder({
      '.env': 'MILLRACE_SLEEP=1\nPW="a1#b"\nMILLRACE_URL=https://a.test\nHELP=https://a.test#ask@a.test',
    })
    expect([env.MILLRACE_URL, said]).toEqual(['https://a.test', []])
  })

  it('do not cut a password at #', () => {
    const io = inFolder({ '.env': 'DATABASE_URL=postgres://app:4711#x@a.test/shop' })
    expect(() => settingsIn(io)).toThrow('# is %23')
    const withProxy = inFolder({ '.env': 'MILLRACE_EGRESS_PROXY=http://app:4711#x@a.test:3128' })
    expect(() => settingsIn(withProxy)).toThrow('Percent-encode')
  })

  it('are reported if a setting in them is unreadable', () => {
    const appended = Buffer.concat([Buffer.from('A=1\n'), Buffer.from(`DATABASE_URL=${eu}`, 'utf16le')])
    const { said } = inFolder({
      '.env/python': '',
      '.env.local': `set DATABASE_URL=${eu}`,
      '.dev.vars': appended,
    })
    expect(said.join()).toMatch(/^.dev.vars mixes UTF-8 and UTF-16.*env.local: write DATABASE_URL as \S+$/)
  })
})

describe("a setting that another tool's loader has read", () => {
  const address = 'postgres://app:hush@db.test/shop'
  it.each([
    ['DATABASE_URL has a comment', { DATABASE_URL: `${address} # live` }],
    ['DATABASE_URL has a comment', { DATABASE_URL: `"${address}" # live` }],
    ['DATABASE_URL has a comment', { DATABASE_URL: `${address}# systemd has removed the quotes` }],
    ['MILLRACE_LISTEN has a comment', { MILLRACE_LISTEN: "'0' # a pooler" }],
    ['MILLRACE_MCP_TENANT_STREAMS has a comment', { MILLRACE_MCP_TENANT_STREAMS: 'orders # not hush' }],
    ['MILLRACE_DOORBELL_SECRET has a comment', { MILLRACE_DOORBELL_SECRET: `${key}${key} # hush` }],
    ['DATABASE_URL has a quote that is never closed', { DATABASE_URL: `"${address}` }],
    ["its loader doesn't replace", { DATABASE_URL: '$POSTGRES_URL' }],
    ["its loader doesn't replace", { DATABASE_URL: 'postgres://app:hush@$HOST/shop' }],
    ["its loader doesn't replace", { MILLRACE_PUBLIC_URL: 'https://${HOST:-a.test}' }],
    ["its loader doesn't replace", { MILLRACE_ROOT_KEY: '${KEY}' }],
    ['a # without quotes may have cut it', { DATABASE_URL: 'postgres://app:hush' }],
    ['a $ may have been taken for a variable', { MILLRACE_ENCRYPTION_KEY: 'hush' }],
    ['DATABASE_URL has a byte-order mark', { '\ufeffDATABASE_URL': address }],
    ['carriage return', { DATABASE_URL: `${address}\rPORT=1` }],
    ['runs into the next line', { DATABASE_URL: `${address}MILLRACE_ROOT_KEY=hush` }],
  ])('names the cause, and no secret: %s (%#)', (cause, env) => {
    expect(() => readSettings(env)).toThrow(cause)
    expect(() => readSettings(env)).not.toThrow('hush')
  })

  it.each([
    { DATABASE_URL: `"${address}"\r` },
    { DATABASE_URL: `export DATABASE_URL=${address}` },
    { DATABASE_URL: 'postgres://app:$A@$B@db.test/shop' },
    { DATABASE_URL: "host=db.test password='a #b'" },
    { DATABASE_URL: 'host=db.test password=P@$S' },
    { DATABASE_URL: 'postgres://app:P@$S:1@db.test/shop' },
    { DATABASE_URL: address, PGHOST: 'localhost # for psql' },
    { MILLRACE_DATA_DIR: '/data/shop #2' },
    { MILLRACE_ALLOWED_ORIGINS: 'https://a.test\r\nhttps://b.test' },
    { '\ufeffDATABASE_URL': address, DATABASE_URL: address },
  ])('is accepted: %j', (env) => expect(() => readSettings(env)).not.toThrow())

  it.each([
    ['MILLRACE_KEY has quotes', { MILLRACE_KEY: '"hush"' }],
    ['MILLRACE_KEY has a comment', { MILLRACE_KEY: 'hush # live' }],
    ['MILLRACE_URL has a comment', { MILLRACE_URL: '"http://127.0.0.1:1" # live' }],
  ])('makes a command say that %s', async (cause, given) => {
    const fetch = async (): Promise<Response> =>
      Response.json({ code: 'UNAUTHORIZED', detail: '', status: 401 }, { status: 401 })
    const env = { MILLRACE_URL: 'http://127.0.0.1:1', ...given }
    const { err } = await run(['webhooks', 'list'], { env, fetch })
    expect(err).toContain(cause)
    expect(err).not.toContain('hush')
  })
})

describe('millrace migrate', () => {
  it.each([
    ['write DATABASE_URL as', `set DATABASE_URL=${eu}`],
    ['write DATABASE_URL as', `$env:DATABASE_URL = "${eu}"`],
    ['mixes UTF-8', Buffer.concat([Buffer.from('A=1\n'), Buffer.from(`DATABASE_URL=${eu}`, 'utf16le')])],
    ['mixes UTF-8', Buffer.concat([Buffer.from('A=1\n', 'utf16le'), Buffer.from(`DATABASE_URL=${eu}`)])],
    ['without a byte-order mark', Buffer.from(`DATABASE_URL=${eu}`, 'utf16le')],
    ['curly quotes', `DATABASE_URL=“${eu}”`],
  ])('fails if the only address is unreadable: %s (%#)', async (cause, text) => {
    const io = inFolder({ '.env': text })
    expect(() => settingsIn(io)).toThrow(cause)
    const env = { MILLRACE_DATA_DIR: join(io.cwd, 'data') }
    expect((await run(['migrate'], { cwd: io.cwd, env })).code).toBe(1)
    expect(settingsIn(inFolder({ '.env': text }, { DATABASE_URL: home })).databaseUrl).toBe(home)
  })

  it('uses the database of a file and says so, but not for a deploy', async () => {
    const { url, drop } = await createTestDatabase()
    onTestFinished(() => drop())
    const cwd = folderWith({ '.env.local': `DATABASE_URL=${url}` })
    const { out } = await run(['migrate', '--dry-run'], { cwd })
    expect(out).toContain(`${new URL(url).pathname} (DATABASE_URL in .env.local)`)
    const deploy = ['migrate', '--dry-run', '--deploy']
    expect(await run(deploy, { cwd })).toMatchObject({
      code: 1,
      err: expect.stringContaining('--deploy needs'),
    })
    expect((await run(deploy, { env: { DATABASE_URL_UNPOOLED: url } })).code).toBe(0)
  })
})

describe('millrace dev', () => {
  it.each([
    `DATABASE_URL=${eu}`,
    'DATABASE_URL=postgres://localhost/x?host=b.test',
    'DATABASE_URL=postgres://app@/x?host=/cloudsql/project:region:live',
    `DATABASE_URL=postgres://localhost/x\nDATABASE_URL_UNPOOLED=${eu}`,
    'DATABASE_URL=file:./dev.db',
  ])('leaves the database of a file alone: %j', (line) => {
    const io = inFolder({ '.env': `${line}\nMILLRACE_ENVIRONMENT=production` })
    expect(settingsIn(forDevelopment(io))).toMatchObject({ databaseUrl: null, environment: null })
    expect(io.said.at(-1)).toMatch(/^Ignoring \w+ in .env/)
  })

  it('takes a local database from a file, and any from the environment', () => {
    const files = { '.env': 'DATABASE_URL=postgres://localhost/x' }
    expect(settingsIn(forDevelopment(inFolder(files))).databaseUrl).toBe('postgres://localhost/x')
    expect(settingsIn(forDevelopment(inFolder(files, { DATABASE_URL: eu }))).databaseUrl).toBe(eu)
  })

  it('does not deliver from a direct address alone', () => {
    expect(settingsIn(forDevelopment(inFolder({}, { DATABASE_URL_UNPOOLED: eu }))).databaseUrl).toBeNull()
  })

  it('starts the embedded database if a file has its address, and still opens its secrets', async () => {
    const io = inFolder({
      '.env': `DATABASE_URL=postgres://postgres:pw@127.0.0.1:6000/millrace\nMILLRACE_ENCRYPTION_KEY=${key}`,
      ...{ '.millrace/password': 'pw', '.millrace/port': '6000', '.millrace/encryption-key': 'earlier' },
    })
    const settings = await withLocalKeys(startingEmbedded(settingsIn(io), io))
    expect(settings).toMatchObject({
      databaseUrl: null,
      encryptionKey: key,
      previousEncryptionKeys: ['earlier'],
    })
  })

  it('starts it also if another loader has put its address into the environment', () => {
    const chosenFor = (DATABASE_URL: string): string | null => {
      const io = inFolder({ '.millrace/password': 'pw', '.millrace/port': '6000' }, { DATABASE_URL })
      return startingEmbedded(settingsIn(forDevelopment(io)), io).databaseUrl
    }
    const server = 'postgres://postgres:pw@127.0.0.1:6000'
    expect(chosenFor(`${server}/millrace`)).toBeNull()
    expect(chosenFor(`${server}/other`)).toBe(`${server}/other`)
  })
})

describe('commands that use a server', () => {
  const files = { '.env': 'MILLRACE_URL=https://shop.test/millrace\nMILLRACE_KEY=live' }

  it("find the app's API and its key in a file", async () => {
    const asked: unknown[] = []
    const fetch: typeof globalThis.fetch = async (url, init) => {
      asked.push(String(url).split('?')[0], new Headers(init?.headers).get('authorization'))
      return Response.json({ webhooks: [], next: null })
    }
    const cwd = folderWith(files)
    const { err } = await run(['webhooks', 'list'], { cwd, fetch, env: { MILLRACE_DATA_DIR: cwd } })
    expect(asked).toEqual(['https://shop.test/millrace/v1/webhooks', 'Bearer live'])
    expect(err).toContain('Using https://shop.test (MILLRACE_URL in .env)')
  })

  it("prefer a running `dev`, and send a file's key nowhere else", () => {
    const dev = inFolder({ ...files, '.millrace/url': 'http://localhost:1', '.millrace/root-key': 'local' })
    expect(findServer(dev.env, dev.sources)).toMatchObject({
      url: 'http://localhost:1',
      key: { value: 'local' },
    })
    const other = inFolder(files, { MILLRACE_URL: 'https://other.test' })
    expect(findServer(other.env, other.sources).key).toBeNull()
  })
})

it.each([
  [{ MILLRACE_LISTEN: 'True' }, { listen: true }],
  [
    { MILLRACE_LISTEN: false, MILLRACE_SUBREQUESTS: 1000 },
    { listen: false, subrequests: 1000 },
  ],
  [
    { MILLRACE_EMBEDDED: 'PGlite', PORT: '"80"' },
    { embedded: 'pglite', port: 80 },
  ],
  [
    { MILLRACE_ALLOWED_ORIGINS: 'https://A.test/ https://b.test:443' },
    { allowedOrigins: ['https://a.test', 'https://b.test'] },
  ],
  [{ MILLRACE_MCP_TOOLS: ['Publish', 'send'] }, { mcp: { tools: ['publish', 'send'] } }],
  [{ MILLRACE_ENCRYPTION_KEY: `"${key}"` }, { encryptionKey: `"${key}"` }],
])('reads %j', (env, settings) => {
  expect(readSettings(env)).toMatchObject(settings)
})
