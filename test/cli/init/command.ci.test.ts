import { execFileSync } from 'node:child_process'
import { readFileSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { parse } from 'dotenv'
import { describe, expect, it } from 'vitest'
import { createDraft } from '../../../src/cli/init/edits/draft.ts'
import { readTextFile } from '../../../src/runtime/node/text-file.ts'
import { readSettings } from '../../../src/admin/settings/settings.ts'
import { run } from '../support/run.ts'
import { folderWith, savedAs, type Files } from '../../support/folder-with.ts'
import { filesIn, init, manifestWith } from './support/init.ts'

const plain = manifestWith([], { scripts: { start: 'node index.js' } })

const neon = '@neondatabase/serverless'

describe('millrace init', () => {
  it('shows its changes, and only writes them if the user agrees', async () => {
    const cwd = folderWith(plain)
    const { out } = await run(['init', '--dry-run', '--yes'], { cwd })
    expect(out).toContain('add to package.json\n  +     "prestart": "millrace migrate"\n')
    expect(out).toContain('retention: { ageMs: days(30) }')
    expect((await run(['init'], { cwd, typed: '\n' })).out).toContain('Nothing was written.')
    expect(await run(['init'], { cwd, stdin: 'y\n' })).toMatchObject({
      code: 2,
      err: expect.stringContaining('--yes'),
    })
    expect(filesIn(cwd)).toEqual(plain)
    expect((await run(['init'], { cwd, typed: 'Y\n' })).out).toContain('wrote 5 files')
  })

  it('names the app after its package', async () => {
    const { files } = await init(manifestWith([], { name: '@acme/shop.api' }))
    expect(files['millrace.js']).toContain("defineApp({ name: 'acme-shop-api' })")
  })

  it('writes nothing if a file was saved while it was asking', () => {
    const draft = createDraft(folderWith({ b: 'old' }))
    for (const file of ['a', 'b']) draft.append(file, 'ours')
    writeFileSync(join(draft.folder, 'b'), 'new')
    expect(() => draft.write()).toThrow('b has just changed')
    expect(filesIn(draft.folder)).toEqual({ b: 'new' })
  })

  it.each<[string, Files]>([
    ['no package.json', {}],
    ['not a valid JSON', { 'package.json': '{' }],
    ['root of a workspace', manifestWith([], { workspaces: ['apps/*'] })],
    ['needs a server', { ...plain, 'react-router.config.ts': 'export default { ssr: false }' }],
    ['builds static files', { ...plain, 'svelte.config.js': "import a from '@sveltejs/adapter-static'" }],
    ['syntax error', { ...plain, 'wrangler.toml': 'name = ' }],
    ['needs a Worker', { ...plain, 'wrangler.toml': 'pages_build_output_dir = "dist"' }],
  ])('stops with "%s"', async (problem, files) => {
    const cwd = folderWith(files)
    expect(await run(['init', '--yes'], { cwd })).toMatchObject({
      code: 2,
      err: expect.stringContaining(problem),
    })
    expect(filesIn(cwd)).toEqual(files)
  })

  it.each<[string[], string, string, string?]>([
    [['@prisma/client', 'drizzle-orm', 'pg'], 'Prisma', 'prisma.$transaction('],
    [['@prisma/orm-postgres', 'prisma', 'pg'], 'Prisma', 'db.transaction('],
    [['typeorm', 'pg'], 'TypeORM', 'dataSource.transaction('],
    [['kysely', 'pg'], 'Kysely', 'db.transaction().execute('],
    [['knex', 'pg'], 'Knex', 'knex.transaction('],
    [['drizzle-orm', 'postgres'], 'Drizzle', 'db.transaction('],
    [['postgres'], 'postgres.js', 'sql.begin('],
    [['pg'], 'pg', '{ tx: client }'],
    [['sequelize', 'pg'], 'Sequelize', '{ tx: asTx(tx) }'],
    [['drizzle-orm', 'postgres'], 'postgres.js', 'sql.begin(', "import postgres from 'postgres'"],
    [['drizzle-orm', neon], 'Drizzle', 'db.batch('],
    [['drizzle-orm', neon], 'Drizzle', 'if (paid) await events.publish('],
    [['drizzle-orm', neon, 'pg'], 'Drizzle', 'db.batch(', "import { drizzle } from 'drizzle-orm/neon-http'"],
    [
      ['drizzle-orm', neon],
      'Drizzle',
      'db.transaction(',
      "import { drizzle } from 'drizzle-orm/neon-serverless'",
    ],
    [[neon], 'Neon', 'app.store.transaction(', `import { neon } from '${neon}'`],
    [[neon], 'Neon', '{ tx: client }', `import { Pool } from '${neon}'`],
  ])('shows the transaction of %j with %s: %s', async (packages, name, example, source) => {
    const { out, files } = await init({ ...manifestWith(packages), ...(source && { 'db.js': source }) })
    expect(out).toContain(`Found Node, ${name}, `)
    expect(files['millrace.js']).toContain(example)
  })

  it.each<[Files, string]>([
    [{ 'package-lock.json': '' }, 'npx millrace migrate'],
    [{ 'pnpm-lock.yaml': '' }, 'pnpm exec millrace migrate'],
    [{ 'bun.lock': '' }, 'bunx millrace migrate'],
    [{ 'yarn.lock': '' }, 'yarn add drizzle-orm'],
    [{ 'yarn.lock': '', '.pnp.cjs': '' }, 'yarn add drizzle-orm pg @neondatabase/serverless'],
    [{ 'package.json': '{"packageManager":"yarn@4.0.0"}' }, '"start": "millrace migrate && node index.js"'],
  ])('uses the package manager of a workspace with %j', async (files, command) => {
    const root = folderWith({ ...files, 'apps/api/package.json': plain['package.json']! })
    expect((await init(join(root, 'apps/api'))).out).toContain(command)
  })

  it.each(savedAs)('keeps a file in %s', async (_name, save) => {
    const { cwd } = await init({ ...plain, '.env': save('NAME=Zoë\n') })
    const text = readTextFile(join(cwd, '.env'))
    expect(text).toMatch(/^NAME=Zoë\n\nMILLRACE_ROOT_KEY=/)
    expect(readFileSync(join(cwd, '.env'))).toEqual(save(text))
  })

  it('adds no keys to a file that it cannot decode', async () => {
    const bytes = Buffer.from('MILLRACE_ENCRYPTION_KEY=earlier\n', 'utf16le')
    const cwd = folderWith({ ...plain, '.env': bytes })
    const { err } = await run(['init', '--yes'], { cwd })
    expect(err).toContain('.env is not text, or is UTF-16 without a byte-order mark')
    expect(readFileSync(join(cwd, '.env'))).toEqual(bytes)
  })
})

describe('the manual', () => {
  it('is named in the output, and in a new AGENTS.md', async () => {
    const { out, files } = await init(plain)
    expect(out).toContain('create AGENTS.md\n  + ## Millrace\n')
    expect(out).toContain('The manual is in node_modules/millrace/docs.')
    expect(files['AGENTS.md']).toContain('`node_modules/millrace/llms.txt`')
  })

  it("is named after the project's own instructions", async () => {
    const { files } = await init({ ...plain, 'AGENTS.md': '# Shop\r\nUse tabs.' })
    expect(files['AGENTS.md']).toMatch(/^# Shop\r\nUse tabs\.\r\n\r\n## Millrace\r\n/)
  })

  it("isn't named again if the user has reworded the pointer", async () => {
    const own = { 'AGENTS.md': 'For jobs, see node_modules/millrace/llms.txt.\n' }
    expect((await init({ ...plain, ...own })).files).toMatchObject(own)
  })

  it('is found where a workspace has installed the package', async () => {
    const root = folderWith({
      'node_modules/millrace/llms.txt': '',
      'apps/api/package.json': plain['package.json']!,
    })
    const { out, files } = await init(join(root, 'apps/api'))
    expect(out).toContain('The manual is in ../../node_modules/millrace/docs.')
    expect(files['AGENTS.md']).toContain('`../../node_modules/millrace/llms.txt`')
  })
})

describe('the settings that init writes', () => {
  it('have valid keys, which neither git, other users nor the output get', async () => {
    const { cwd, files, out } = await init({ ...plain, '.gitignore': Buffer.from('# Zoë\ndist', 'latin1') })
    const { rootKey, encryptionKey } = readSettings(parse(files['.env']!))
    expect(`${rootKey} ${encryptionKey}`).toMatch(/^mr_root_\S{32} mr_enc_\S{32}$/)
    expect(out).not.toContain('mr_')
    expect(files['.gitignore']).toBe('# Zoë\ndist\n\n.env\n')
    expect(statSync(join(cwd, '.env')).mode & 0o077).toBe(0)
  })

  it('never go into a file that git tracks, and never replace a key', async () => {
    const given = { '.env': 'MILLRACE_ENCRYPTION_KEY=mine\n', '.gitignore': '*.local\n' }
    const cwd = folderWith({ ...plain, ...given })
    const git = (...args: string[]): unknown => execFileSync('git', args, { cwd, stdio: 'ignore' })
    git('init')
    git('add', '--force', '.env')
    const { files, out } = await init(cwd)
    expect(files).toMatchObject(given)
    expect(Object.keys(parse(files['.env.local']!))).toEqual(['MILLRACE_ROOT_KEY', 'MILLRACE_URL'])
    expect(out).toContain('--env-file=.env.local')
    writeFileSync(join(cwd, '.env.local'), '')
    git('add', '--force', '.env.local')
    expect(await init(cwd)).toMatchObject({
      files: { '.env.local': '' },
      left: expect.stringContaining("Keys aren't safe"),
    })
  })

  it('lead to the database and keys of `millrace dev`, if there is no other', async () => {
    const dev = {
      '.millrace/password': 'pw',
      '.millrace/port': '6000',
      '.millrace/encryption-key': 'its-key',
    }
    expect(parse((await init({ ...plain, ...dev })).files['.env']!)).toMatchObject({
      DATABASE_URL: 'postgres://postgres:pw@127.0.0.1:6000/millrace',
      MILLRACE_ENCRYPTION_KEY: 'its-key',
    })
  })

  it.each([
    ['', 'No Postgres yet?'],
    ['POSTGRES_URL=postgres://db.test/shop', 'set DATABASE_URL to the address in POSTGRES_URL'],
    ['DATABASE_URL=file:./dev.db', "isn't the address of a Postgres server"],
    ['DATABASE_URL=postgres://db.test/shop', 'Create the tables'],
  ])('come with the next step for %j', async (line, step) => {
    expect((await init({ ...plain, '.env': line })).out).toContain(step)
  })
})

describe("drizzle-kit's configuration", () => {
  const withKit = (version: string, fields: string) =>
    init({
      ...manifestWith([], { devDependencies: { 'drizzle-kit': version } }),
      'drizzle.config.ts': `// schemaFilter?\nexport default defineConfig({\n\t${fields}\n});\n`,
    })

  it.each([
    ['^0.31.0', 'public'],
    ['1.0.0-rc.6', '!millrace'],
  ])('gets a filter in version %s', async (version, filter) => {
    const { files } = await withKit(version, 'dialect: "postgresql"')
    expect(files['drizzle.config.ts']).toContain(
      `{\n\tschemaFilter: ["${filter}"],\n\tdialect: "postgresql"\n}`,
    )
  })

  it.each([
    ["dialect: 'sqlite'", false],
    ["dialect: 'postgresql', schemaFilter: ['public', 'shop']", false],
    ["dialect: 'postgresql', schemaFilter: ['*']", true],
    ["...shared, dialect: 'postgresql'", true],
  ])('stays as it is with %s', async (fields, isLeft) => {
    const { out, left } = await withKit('1.0.0', fields)
    expect(out).not.toContain('add to drizzle.config.ts')
    expect(left.includes('schemaFilter')).toBe(isLeft)
  })
})
