import { join } from 'node:path'
import { parse } from 'dotenv'
import { describe, expect, it } from 'vitest'
import { readSettings } from '../../../src/admin/settings/settings.ts'
import { knownSettings } from '../../../src/admin/settings/unknown-settings.ts'
import { withEnvFiles } from '../../../src/runtime/node/env-files.ts'
import { folderWith, type Files } from '../../support/folder-with.ts'
import { blocksOf, pagesWithCode } from '../docs/support/code-blocks.ts'
import { callsIn } from '../docs/support/shell-calls.ts'
import { root, runProgram } from '../package/support/programs.ts'
import { productionEnv } from './support/sample.ts'

const address = 'postgres://app:pa$word@db.invalid/app?sslmode=require&channel_binding=require'
const sample = productionEnv(address)

describe('deploy/production.sh', () => {
  const print = `env | grep -E '^(DATABASE_URL|MILLRACE_)'`
  const run = (files: Files, env = {}) =>
    runProgram(folderWith(files), [join(root, 'deploy/production.sh'), 'sh', '-c', print], env)

  it("gives a command the manual's settings, and none that the shell had", async () => {
    const env = parse(await run({ 'production.env': sample }, { MILLRACE_ALLOW_INSECURE_TARGETS: '1' }))
    expect(env).toEqual({ ...parse(sample), DATABASE_URL: address })
  })

  it.each([
    ['.dev.vars', 'utf8'],
    ['.env.local', 'utf8'],
    ['.env', 'utf8'],
    ['.env', 'utf16le'],
  ] as const)('lets no setting of %s in %s reach a command', async (file, encoding) => {
    const leftover = knownSettings.map((name) => `export ${name}=1\r\n`).join('')
    const files = { 'production.env': sample, [file]: Buffer.from(`\ufeff${leftover}`, encoding) }
    const { env, sources } = withEnvFiles(parse(await run(files)), folderWith(files), () => {})
    expect(sources).toEqual({})
    expect(readSettings(env)).toEqual(readSettings(parse(sample)))
  })

  it.each(['MILLRACE_ROOT_KEY=…', "DATABASE_URL='postgres://…'"])('asks to fill in %s', async (line) => {
    await expect(run({ 'production.env': `${sample}\n${line}` })).rejects.toThrow(
      `fill in ${line.split('=')[0]} in`,
    )
  })

  it('W6: lets `migrate --deploy` stop the deploy of a Worker that may not send', async () => {
    const manifest = JSON.stringify({ scripts: { 'db:migrate': 'false' } })
    const deploy = (toml: string, line = '') =>
      runProgram(
        folderWith({
          'production.env': `${sample}\n${line}`,
          'package.json': manifest,
          'wrangler.toml': toml,
        }),
        [join(root, 'deploy/production.sh'), 'echo', 'wrangler', 'deploy'],
      )
    const flags = 'compatibility_flags = ["global_fetch_strictly_public"]'
    expect(await deploy(flags)).toContain('wrangler deploy')
    await expect(deploy(`# ${flags}`)).rejects.toThrow('Nothing was run')
    await expect(deploy(flags, 'MILLRACE_EGRESS_PROXY=http://proxy.test')).rejects.toThrow('Nothing was run')
  })

  const withCertificates = (bytes: number): Files => ({
    'production.env': `${sample}\nMILLRACE_DATABASE_CA='${'A'.repeat(bytes)}'\n`,
  })

  it('passes on certificates that just fit into a variable', async () => {
    expect(parse(await run(withCertificates(131_000))).MILLRACE_DATABASE_CA).toHaveLength(131_000)
  })

  it.runIf(process.platform === 'linux')(
    "says that RDS's global bundle is too long for a variable, and what to use instead",
    async () => {
      const failure = await run(withCertificates(180_000)).catch((error) => error)
      expect(failure).toMatchObject({ code: 1, stdout: '' })
      expect(failure.stderr).toMatch(
        /^Nothing was run: MILLRACE_DATABASE_CA in production.env is too long.*\n.*region's bundle.*\n.*sslrootcert=PATH.\n$/,
      )
    },
  )

  it('runs nothing without the file', async () => {
    await expect(run({})).rejects.toThrow('there is no production.env')
  })

  it.each([
    'DATABASE_URL',
    'DATABASE_URL_UNPOOLED',
    'MILLRACE_ROOT_KEY',
    'MILLRACE_ENCRYPTION_KEY',
    'MILLRACE_ENVIRONMENT',
  ])('runs nothing if %s is misspelled, even if the shell has it', async (name) => {
    const files = { 'production.env': sample.replace(`${name}=`, `${name}S=`) }
    await expect(run(files, { [name]: 'development' })).rejects.toThrow(`doesn't set ${name}.`)
  })

  it.each([
    'A=hush # a note',
    "A='hush' # a note",
    'export A=hush',
    'A=hush&b',
    'A="$hush"',
    'A = hush',
    'A=hush\r',
    'A=é',
  ])('refuses the line %j, and only prints its number', async (line) => {
    const failure = await run({ 'production.env': `\n${line}\n${sample}` }).catch((error) => error)
    expect(failure).toMatchObject({ code: 1, stdout: '', stderr: expect.stringContaining('line 2 of') })
    expect(failure.stderr).not.toContain('hush')
  })
})

describe('the commands on the pages about deploying', () => {
  const pages = pagesWithCode().filter((page) => page.startsWith('docs/deploy/'))
  const blocks = pages.flatMap(blocksOf).filter(({ language }) => language === 'sh')

  it('quote each address, because after an & the command would run on another database', () => {
    expect(blocks.filter(({ code }) => code.includes('=postgres://'))).toEqual([])
  })

  it("drop no schema if staging's address is missing", () => {
    const staging = blocks.filter(({ code }) => code.includes('drop schema'))
    expect(callsIn(staging, 'psql', { STAGING_URL: address })).toEqual([expect.arrayContaining([address])])
    expect(callsIn(staging, 'psql')).toEqual([])
  })
})
