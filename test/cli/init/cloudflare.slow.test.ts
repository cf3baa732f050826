import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { parse as parseJson } from 'jsonc-parser'
import { parse as parseToml } from 'smol-toml'
import { describe, expect, it } from 'vitest'
import { run } from '../support/run.ts'
import { root } from '../../project/docs/support/code-blocks.ts'
import { folderWith } from '../../support/folder-with.ts'
import { init, manifestWith } from './support/init.ts'

const wrangler = (main: string, more: object = {}) => ({
  'wrangler.jsonc': JSON.stringify({ main, ...more }),
})
const scriptsOf = (files: Record<string, string>): unknown => JSON.parse(files['package.json']!).scripts

describe('init for a framework on Cloudflare', () => {
  const packaged = '@tanstack/react-start/server-entry'
  const tanStack = manifestWith(['@tanstack/react-start', '@cloudflare/vite-plugin'], {
    scripts: { build: 'vite build' },
  })

  it.each([
    ['wrangler.jsonc', `{ "name": "${packaged}", "main": "${packaged}" }`, parseJson],
    ['wrangler.toml', `# main = "old"\nmain = '${packaged}' # mine\n`, parseToml],
  ])('puts an entry around the one in a package, and names it in %s', async (file, text, parse) => {
    const { files, left } = await init({ ...tanStack, [file]: text, 'worker/jobs.js': '' })
    expect(left).toBe('')
    expect(parse(files[file]!)).toMatchObject({ main: 'worker-entry.js' })
    expect(files['worker-entry.js']).toContain(`import handlers from '${packaged}'`)
    expect(scriptsOf(files)).toMatchObject({
      deploy: 'millrace migrate --deploy && npm run build && wrangler deploy',
    })
    // the entry serves /millrace, also in development
    expect(Object.keys(files).filter((path) => path.includes('routes'))).toEqual([])
  })

  it('keeps the Durable Objects of OpenNext, runs jobs in `next dev`, and writes nothing for Vercel', async () => {
    const { files, left, out } = await init({
      ...manifestWith(['next', '@opennextjs/cloudflare']),
      ...wrangler('.open-next/worker.js'),
      '.dev.vars': 'NEXTJS_ENV=development',
    })
    expect(left).toBe('')
    expect(files['worker.js']).toContain("export * from './.open-next/worker.js'")
    expect(files['instrumentation.js']).toContain('registerApp')
    expect(files['.env.local']).toContain('MILLRACE_ROOT_KEY')
    expect(out).toContain('copy the settings from .env.local to .dev.vars')
    expect(out).not.toMatch(/vercel/i)
  })

  it("doesn't take Next.js for a Worker because there is one beside it", async () => {
    const { out } = await init({ ...manifestWith(['next']), ...wrangler('mail/worker.js') })
    expect(out).not.toContain('Cloudflare')
  })

  it("never makes a file of the user's the `main` that SvelteKit overwrites", async () => {
    const main = '.svelte-kit/cloudflare/_worker.js'
    const { files, left, out } = await init({
      ...manifestWith(['@sveltejs/kit'], {
        scripts: {
          preview: 'vite build && wrangler dev',
          test: 'wrangler deploy -e test',
          odd: 'wrangler dev a.js',
        },
      }),
      ...wrangler(main),
      'tsconfig.json': '{}',
      'vite.config.ts': 'export default defineConfig({\n\tplugins: [sveltekit()]\n});\n',
    })
    expect(parseJson(files['wrangler.jsonc']!)).toMatchObject({ main })
    expect(scriptsOf(files)).toEqual({
      preview: 'vite build && wrangler dev worker.js',
      test: 'millrace migrate --deploy && wrangler deploy worker.js -e test',
      odd: 'wrangler dev a.js',
      deploy: 'millrace migrate --deploy && wrangler deploy worker.js',
    })
    expect(left.trim()).toBe('1. In package.json, give `wrangler dev` the entry worker.js.')
    expect(files['worker.js']).toContain('/_...path_/_server.ts.js')
    expect(files['vite.config.ts']).toContain("{\n\tssr: { external: ['millrace'] },\n\tplugins")
    expect(out).toContain('wrangler versions upload worker.js')
  })

  it("wraps Nitro's entry with a module", async () => {
    const { files, left } = await init({ ...manifestWith(['nuxt']), ...wrangler('.output/server/index.mjs') })
    expect(left).toBe('')
    expect(files['modules/millrace.js']).toContain("import { app } from '~~/server/millrace.js'")
  })

  it("changes no entry of a framework that it doesn't know", async () => {
    const entry = 'export default { fetch: handle }'
    const { files, left } = await init({
      ...manifestWith(['astro']),
      ...wrangler('src/w.js'),
      'src/w.js': entry,
    })
    expect(files['src/w.js']).toBe(entry)
    expect(left).toMatch(/doesn't know Astro.*In src\/w\.js.*withMillrace/s)
  })

  it.each([
    ['needs a wrangler.jsonc', 'cloudflare_module'],
    ['needs a Worker', 'cloudflare-pages'],
  ])('stops with "%s" for the preset %s', async (problem, preset) => {
    const config = `export default { nitro: { preset: '${preset}' } }`
    const cwd = folderWith({ ...manifestWith(['nuxt']), 'nuxt.config.ts': config })
    expect((await run(['init', '--yes'], { cwd })).err).toContain(problem)
  })
})

describe('init for any Worker', () => {
  const worker = { ...manifestWith([], { scripts: { build: 'tsc' } }), 'index.js': 'export default {}' }

  it.each([
    [{}, { cpu_ms: 300_000 }],
    [{ limits: { subrequests: 5000 } }, { subrequests: 5000, cpu_ms: 300_000 }],
    [{ limits: { cpu_ms: 1000 } }, { cpu_ms: 1000 }],
    // the free plan would refuse the deploy
    [{ vars: { MILLRACE_SUBREQUESTS: '50' } }, undefined],
  ])('with %j, the limits are %j', async (config, limits) => {
    const { files } = await init({ ...worker, ...wrangler('index.js', config) })
    expect(parseJson(files['wrangler.jsonc']!).limits).toEqual(limits)
  })

  it('migrates in the deploy command of Git builds, and not in the build that every branch runs', async () => {
    const { files, out } = await init({ ...worker, ...wrangler('index.js') })
    expect(scriptsOf(files)).toEqual({ build: 'tsc', deploy: 'millrace migrate --deploy && wrangler deploy' })
    expect(out).toMatch(/builds from Git.*DATABASE_URL.*deploy command.*\n *npm run deploy/)
  })

  const flag = 'global_fetch_strictly_public'

  it('keeps webhooks outside the firewall in each environment, and says what that changes before it writes', async () => {
    const env = { own: { compatibility_flags: [] }, heir: {} }
    const routes = [{ pattern: 'shop.test', custom_domain: true }]
    const { files, out } = await init({ ...worker, ...wrangler('index.js', { env, routes }) })
    const config = parseJson(files['wrangler.jsonc']!)
    const flags = [config, config.env.own, config.env.heir].map((one) => one.compatibility_flags)
    expect(flags).toEqual([['nodejs_compat', flag], ['nodejs_compat', flag], undefined])
    expect(out).toMatch(/warning wrangler.jsonc gets.*firewall.*your own fetch.*✓ wrote/s)
  })

  it.each([
    { route: 'shop.test/*' },
    { env: { live: { routes: [{ pattern: 'shop.test/*', zone_name: 'shop.test' }] } } },
    { compatibility_flags: ['global_fetch_private_origin'] },
  ])('leaves the choice to the user with %j, where the flag could break the Worker', async (config) => {
    const { files, out } = await init({ ...worker, ...wrangler('index.js', config) })
    expect(files['wrangler.jsonc']).not.toContain(flag)
    expect(out).toContain(`lacks the compatibility flag ${flag}`)
  })

  it('adds the flag to a Worker that runs Millrace already', async () => {
    const config = { durable_objects: { bindings: [{ name: 'MILLRACE_OBJECTS' }] } }
    const { files } = await init({ ...worker, ...wrangler('index.js', config) })
    expect(files['wrangler.jsonc']).toContain(flag)
  })

  const cf = { 'cloudflare.config.ts': "export default { worker: { entrypoint: './index.js' } }" }

  it.each([{}, wrangler('old.js')])('says what to add for `cf`, and leaves %j alone', async (leftOver) => {
    const { files, left, out } = await init({ ...worker, ...cf, ...leftOver })
    expect(files).toMatchObject({ ...cf, ...leftOver, 'index.js': expect.stringContaining('withMillrace') })
    expect(left).toMatch(/In cloudflare.config.ts.*MILLRACE_OBJECTS/s)
    expect(scriptsOf(files)).toMatchObject({ deploy: 'millrace migrate --deploy && cf deploy' })
    expect(out).not.toMatch(/wrangler/i)
  })

  it.each([
    { 'cloudflare.config.ts': "export default { accountId: '1' }" },
    { ...cf, ...manifestWith([], { scripts: { deploy: 'wrangler deploy' } }) },
  ])('sets up Wrangler if `cf` does not deploy the Worker (%#)', async (more) => {
    const { files } = await init({ ...worker, ...wrangler('index.js'), ...more })
    expect(files['wrangler.jsonc']).toContain('MILLRACE_OBJECTS')
  })
})

describe('init for Durable Objects', () => {
  const manifest = manifestWith([])
  const ours = { tag: 'millrace', new_sqlite_classes: ['MillraceObject'] }
  const mine = { tag: 'v1', new_classes: ['Room'] }
  const stored = { type: 'durable-object', storage: 'sqlite' }

  it.each([
    [
      { migrations: [mine], env: { own: { migrations: [] }, plain: {} } },
      { migrations: [mine, ours], env: { own: { migrations: [ours] } } },
      2,
    ],
    [{ exports: { Room: stored } }, { exports: { Room: stored, MillraceObject: stored } }, 0],
  ])('declares the class as the project does: %j', async (config, wanted, migrations) => {
    const { files } = await init({
      ...manifest,
      'index.js': 'export default {}',
      ...wrangler('index.js', config),
    })
    expect(parseJson(files['wrangler.jsonc']!)).toMatchObject(wanted)
    expect(files['wrangler.jsonc']!.split('"migrations"')).toHaveLength(migrations + 1)
  })

  const queues = { producers: [{ binding: 'MILLRACE_QUEUE', queue: 'q' }], consumers: [{ queue: 'q' }] }
  const imports = "import { withMillrace } from 'millrace/cloudflare'\nimport handlers from './built.js'\n"
  const svelteApp = './.svelte-kit/output/server/entries/endpoints/millrace/_...path_/_server.js'

  it.each([
    ['hono', 'index.js', `${imports}export default withMillrace(jobs, handlers)`, 'jobs'],
    [
      'nuxt',
      'modules/millrace.js',
      `const entry = \`\n${imports}  export default withMillrace(app, handlers)\``,
      'app',
    ],
    ['@sveltejs/kit', 'worker.js', `${imports}const load = () => import('${svelteApp}')`, 'loadApp'],
  ])(
    'adds them to %s with a queue, which stays for its last messages',
    async (framework, path, code, app) => {
      const given = { ...manifestWith([framework]), ...wrangler('index.js', { queues }), [path]: code }
      const { files, out } = await init(given)
      expect(files[path]).toMatch(/import \{ durableObject\b.*millrace\/cloudflare/)
      expect(files[path]).toContain(`export class MillraceObject extends durableObject(${app}) {}\n`)
      expect(parseJson(files['wrangler.jsonc']!)).toMatchObject({ queues, migrations: [ours] })
      expect(out).toContain('A day after this deploy, remove MILLRACE_QUEUE')
    },
  )

  it.each([
    ['index.js', `${imports}const all = withMillrace(app)\nexport default all`],
    ['other.js', `${imports}export default withMillrace(app)`],
  ])('leaves the class to the user if %s has another form', async (path, code) => {
    const entry = { 'index.js': "export { default } from './other.js'" }
    const { files, left } = await init({ ...manifest, ...wrangler('index.js'), ...entry, [path]: code })
    expect(files[path]).toBe(code)
    expect(left).toContain('export class MillraceObject extends durableObject(app) {}')
  })
})

describe('init for a Worker with Hono, Drizzle and Neon', () => {
  it('shows a batch, starts a database for that driver, and leads to the whole example', async () => {
    const { files, out } = await init({
      ...manifestWith(['hono', 'drizzle-orm', '@neondatabase/serverless']),
      ...wrangler('src/index.ts'),
      'src/index.ts': "import { drizzle } from 'drizzle-orm/neon-http'\nexport default new Hono()\n",
    })
    expect(files['src/millrace.ts']).toMatch(/await db\.batch\(\[[^]*\{ tx: db \}/)
    expect(out).toContain('npx millrace dev --database-only')
    expect(existsSync(join(root, /docs\/\S+\.md/.exec(out)![0]))).toBe(true)
  })
})
