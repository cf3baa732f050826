// Finds each sample of a configuration in the manual, and gives it to the newest version of its tool.
// promtool is the installed one, because conda-forge's is older than Debian's.
import { mkdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { parseEnv } from 'node:util'
import { parseYAML } from 'confbox/yaml'
import { parse as parseToml, stringify } from 'smol-toml'
import { afterAll, beforeAll, expect, inject, it } from 'vitest'
import { unknownSettings } from '../../../src/admin/settings/unknown-settings.ts'
import { foreignTypes } from '../../../src/cli/types/file-forms.ts'
import { init, manifestWith } from '../../cli/init/support/init.ts'
import { folderWith } from '../../support/folder-with.ts'
import { startReceiver, type Receiver } from '../../support/receiver.ts'
import { runProgram } from '../package/support/programs.ts'
import { withNewerNode } from '../platform-builds/support/newer-node.ts'
import { link } from '../platform-builds/support/vercel/project.ts'
import { blocksOf, pagesWithCode, root, type CodeBlock } from './support/code-blocks.ts'

const tools = join(process.env.MILLRACE_TEST_PROJECTS ?? dirname(inject('tarball')), 'newest-tools')
/** Stands in for the vendors' APIs, which no command here needs. */
let api: Receiver

beforeAll(async () => {
  api = await startReceiver()
  mkdirSync(tools, { recursive: true })
  // a registry's mirror can lack the version that Vercel names, and a build doesn't use it
  writeFileSync(join(tools, 'package.json'), JSON.stringify({ overrides: { sandbox: 'latest' } }))
  const packages = ['wrangler', 'vercel', 'drizzle-kit', 'drizzle-orm'].map((name) => `${name}@latest`)
  const install = ['npm', 'install', '--ignore-scripts', '--prefer-offline=false', ...packages]
  await runProgram(tools, install, withNewerNode())
})
afterAll(() => api.close())

function runTool(cwd: string, name: string, ...args: string[]) {
  const env = { ...withNewerNode(), CLOUDFLARE_API_BASE_URL: api.url, VERCEL_INSTALL_COMPLETED: '1' }
  return runProgram(cwd, [join(tools, 'node_modules/.bin', name), ...args], env)
}

const example = (path: string) => readFileSync(join(root, 'examples', path), 'utf8')

/** A sample adds to what `init` writes. An unknown field is only a warning. */
async function wrangler(code: string) {
  const config = parseToml(example('cloudflare/wrangler.toml'))
  for (const [key, value] of Object.entries(parseToml(code)))
    config[key] = typeof value === 'object' && !Array.isArray(value) ? { ...config[key], ...value } : value
  if (config.assets) config.assets.directory ??= 'public'
  const cwd = folderWith({
    'wrangler.toml': stringify(config),
    [config.main]: 'export class MillraceObject {}\nexport default { fetch() {}, queue() {} }',
    'public/index.html': '',
  })
  expect(await runTool(cwd, 'wrangler', 'deploy', '--dry-run')).not.toMatch(/warning/i)
  expect(config.compatibility_flags).toContain('global_fetch_strictly_public')
}

/** Without a framework, functions have to be in `api`. */
async function vercel(code: string) {
  const cwd = folderWith({
    'vercel.json': code.replace(/"app\/.*route\.ts"/, '"api/millrace.mjs"'),
    'api/millrace.mjs': 'export const POST = () => new Response()',
  })
  link(cwd, null)
  await runTool(
    cwd,
    'vercel',
    'build',
    '--prod',
    '--api',
    api.url,
    '--global-config',
    join(cwd, '.vercel/global'),
  )
}

async function drizzleKit(code: string) {
  const cwd = folderWith({
    'drizzle.config.ts': code,
    'src/schema.ts': example('hono-drizzle-neon/src/schema.ts'),
  })
  symlinkSync(join(tools, 'node_modules'), join(cwd, 'node_modules'))
  expect(await runTool(cwd, 'drizzle-kit', 'generate')).toContain('Your SQL migration')
}

async function npm(code: string) {
  await runProgram(
    folderWith({ 'package.json': code }),
    ['npm', 'install', '--package-lock-only'],
    withNewerNode(),
  )
}

async function promtool(code: string) {
  const command = ['check', code.startsWith('groups:') ? 'rules' : 'config', 'sample.yml']
  await runProgram(folderWith({ 'sample.yml': code }), ['promtool', ...command])
}

async function envFile(code: string) {
  const env = parseEnv(code)
  expect(Object.keys(env)).toHaveLength(code.match(/^[^#\n]/gm)!.length)
  expect(unknownSettings(env)).toEqual([])
}

/** As `millrace types apply` reads it. */
async function openApi(code: string) {
  expect(foreignTypes({ value: parseYAML(code), place: 'openapi.yaml' }, 'billing')).toMatchObject([
    { schema: { type: 'object' } },
  ])
}

/** Fly publishes its tool neither on npm nor on conda-forge, so only `init` reads this one. */
async function fly(code: string) {
  parseToml(code)
  expect((await init({ ...manifestWith([]), 'fly.toml': code })).left).not.toContain('fly.toml')
}

/** The first that fits reads a sample. Each also gets a mistake, which it has to notice. */
const readers = [
  { read: fly, language: 'toml', sign: /kill_timeout/, mistake: 'kill_timeout = 1' },
  { read: wrangler, language: 'toml', sign: /./, mistake: '[limit]\ncpu_ms = 1' },
  { read: npm, language: 'json', sign: /"scripts"/, mistake: '{ "scripts": {}, }' },
  {
    read: vercel,
    language: 'json',
    sign: /"(functions|crons|rewrites)"/,
    mistake: '{ "crons": [{ "path": "/" }] }',
  },
  {
    read: drizzleKit,
    language: 'ts',
    sign: /from 'drizzle-kit'/,
    mistake: "export default { dialect: 'pg' }",
  },
  { read: promtool, language: 'yaml', sign: /^(scrape_configs|groups):/, mistake: 'scrape_config: []' },
  { read: openApi, language: 'yaml', sign: /^openapi:/m, mistake: 'openapi: 3.1.0\nwebhook: {}' },
  { read: envFile, language: 'ini', sign: /./, mistake: 'MILLRACE_ROOT_KYE=1' },
]

function readerOf({ language, code }: CodeBlock) {
  return readers.find((one) => one.language === language && one.sign.test(code))
}

/** On other pages than those for setting up, JSON is data, unless a reader knows it. */
function isConfiguration(block: CodeBlock) {
  const isSetUp = block.language === 'json' && /^docs\/(start|deploy)\//.test(block.page)
  return (
    isSetUp || /^(toml|ya?ml|ini|jsonc|dockerfile)$/.test(block.language) || readerOf(block) !== undefined
  )
}

const samples = pagesWithCode().flatMap(blocksOf).filter(isConfiguration)

it.each(samples)('the tool accepts the sample in $page, line $line', async (sample) => {
  const reader = readerOf(sample)
  expect(reader, 'add its tool to `readers`').toBeDefined()
  await reader!.read(sample.code)
})

it.each(readers)('$read.name has a sample, and notices a mistake', async (reader) => {
  expect(samples.map(readerOf)).toContain(reader)
  await expect(reader.read(reader.mistake)).rejects.toThrow(/./)
})
