import { parse } from 'smol-toml'
import { describe, expect, it } from 'vitest'
import { init, manifestWith, type Initialized } from './support/init.ts'

type Scripts = Record<string, string>

const scriptsOf = ({ files }: Initialized): Scripts => JSON.parse(files['package.json']!).scripts
const migrating = (done: Initialized): string[] =>
  Object.entries(scriptsOf(done)).flatMap(([name, text]) =>
    text.startsWith('millrace migrate') ? [name] : [],
  )

describe("init with a Worker's deploy scripts", () => {
  const deploy = 'wrangler deploy'
  const initWorker = (scripts: Scripts, envs: string[] = [], packages: string[] = []): Promise<Initialized> =>
    init({
      ...manifestWith(packages, { scripts }),
      'index.js': 'export default {}',
      'wrangler.json': JSON.stringify({
        main: 'index.js',
        env: Object.fromEntries(envs.map((name) => [name, {}])),
      }),
    })

  it.each<[Scripts, string[], string, string]>([
    [
      { deploy, 'deploy:prod': `${deploy} --env production` },
      ['deploy', 'deploy:prod'],
      'deploy:prod',
      ' --env production',
    ],
    [{ deploy, 'deploy:staging': `${deploy} -e staging` }, ['deploy', 'deploy:staging'], 'deploy', ''],
    [
      { deploy, ship: `CLOUDFLARE_ENV=live vite build && ${deploy}` },
      ['deploy', 'ship'],
      'ship',
      ' --env live',
    ],
    [{ deploy, 'deploy:prod': 'npm run deploy -- -e prod' }, ['deploy'], 'deploy:prod', ' -e prod'],
    [{ deploy, 'deploy:prod': 'sh ship.sh' }, ['deploy', 'deploy:prod'], 'deploy:prod', ''],
    [{ deploy: 'tsc && pnpm upload', upload: `${deploy} --name shop` }, ['upload'], 'deploy', ' --name shop'],
    [{ release: `dotenv -e .env.test -- ${deploy}` }, ['release'], 'release', ''],
    [{ deploy: `${deploy} -e dev` }, ['deploy', 'deploy:production'], 'deploy:production', ''],
    [
      { 'deploy:eu': `${deploy} -e eu`, 'deploy:us': `${deploy} -e us` },
      ['deploy:eu', 'deploy:us'],
      'SCRIPT',
      ' --env NAME',
    ],
  ])('with %j, migrates in %j, and prints %s for production', async (scripts, expected, script, flags) => {
    const done = await initWorker(scripts)
    expect(migrating(done)).toEqual(expected)
    expect(done.out.match(/(?<=npm run )\S+$/gm)!.slice(-2)).toEqual([script, script])
    expect(done.out).toContain(`secret put MILLRACE_ENVIRONMENT${flags}\n`)
  })

  it("leaves scripts alone that don't deploy this Worker", async () => {
    const others = {
      check: `tsc && ${deploy} --dry-run`,
      upload: 'wrangler versions upload',
      site: 'wrangler pages deploy site',
      'deploy:docs': `cd docs && ${deploy}`,
    }
    expect(migrating(await initWorker({ ...others, deploy }))).toEqual(['deploy'])
  })

  it.each([
    [[], `${deploy} --env production`],
    [['@cloudflare/vite-plugin'], `CLOUDFLARE_ENV=production npm run build && ${deploy} --env production`],
  ])("with %j, adds a script for production's environment if none deploys it", async (packages, command) => {
    const done = await initWorker({ build: 'vite build', deploy }, ['production'], packages)
    expect(scriptsOf(done)['deploy:production']).toBe(`millrace migrate --deploy && ${command}`)
    expect(done.out).toContain('MILLRACE_ENVIRONMENT=production npm run deploy:production\n')
  })
})

it("init migrates in each of Netlify's contexts, and in a deploy without a build", async () => {
  const done = await init({
    ...manifestWith([], {
      scripts: { deploy: 'netlify deploy', 'deploy:prod': 'netlify deploy --prod --no-build' },
    }),
    'netlify.toml': ['context.production', 'build', 'context."release/1"', 'context.dev']
      .map((table) => `[${table}]\ncommand = "make"\n`)
      .join(''),
  })
  const migrated = { command: 'npx millrace migrate --deploy && make' }
  expect(parse(done.files['netlify.toml']!)).toMatchObject({
    build: migrated,
    context: { production: migrated, 'release/1': migrated, dev: { command: 'make' } },
  })
  expect([migrating(done), done.left]).toEqual([['deploy:prod'], ''])
})

it.each<[Scripts, string[], string]>([
  [{ start: 'node a.js', 'start:prod': 'node a.js' }, ['prestart:prod', 'prestart'], 'start:prod'],
  [{ start: 'nodemon a.js', 'start:production': 'node a.js' }, ['prestart:production'], 'start:production'],
  [
    { start: 'node a.js', 'start:staging': 'node a.js', 'start:dev': 'node a.js' },
    ['prestart', 'prestart:staging'],
    'start',
  ],
])('init on a server with %j migrates in %j', async (scripts, expected, script) => {
  const done = await init(manifestWith([], { scripts }))
  expect(migrating(done)).toEqual(expected)
  expect(done.out).toContain(`run ${script}\` migrates first`)
})
