import { spawn, type ChildProcess } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { days, defineApp, minutes } from 'millrace/app'
import { testApp } from 'millrace/testing'
import { Pool } from 'pg'
import { afterEach, beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest'
import { createTestDatabase, type TestDatabase } from '../../support/database.ts'
import { blocksOf, root } from './support/code-blocks.ts'
import { recipeOf, runRecipe } from './support/run-recipe.ts'
import { freePort } from '../../support/free-port.ts'
import { compiled } from '../../support/compiled.ts'

/** A reader who follows a page to the letter, in a folder of its own. */
interface Reader {
  /** Does what the page says, block by block. */
  follow(page: string): Promise<void>
  /** All that was printed. */
  seen(): string
}

const ports = ['8787', '4000']
/** These go on until they are stopped. */
const stays = /millrace dev|receiver\.ts|worker\.js/
/** These create the project and install packages. `install` stands in for them. */
const installs = /^(?:npm|mkdir|cp) .*\n/gm

let database: TestDatabase
let folder: string
const running: ChildProcess[] = []
beforeEach(async () => {
  database = await createTestDatabase()
  // inside the repository, where `millrace` is found
  folder = mkdtempSync(join(root, '.docs-'))
})
afterEach(async () => {
  for (const child of running.splice(0)) await stop(child)
  rmSync(folder, { recursive: true, force: true })
  await database.drop()
})

async function stop(child: ChildProcess): Promise<void> {
  if (child.exitCode !== null || child.signalCode !== null) return
  const ended = once(child, 'exit')
  try {
    process.kill(-child.pid!, 'SIGINT')
  } catch (error) {
    // it has just ended by itself
    if ((error as NodeJS.ErrnoException).code !== 'ESRCH') throw error
  }
  await ended
}

/** `npx millrace`, `npx tsx` and `node` run the sources, as they would run the installed package. */
function install(): void {
  const command = (name: string, script: string): void =>
    writeFileSync(join(folder, name), `#!/bin/sh\n${script}\n`, { mode: 0o755 })
  const node = `exec '${process.execPath}' --import tsx`
  command('node', `${node} "$@"`)
  command('tsx', `${node} "$@"`)
  command('millrace', `exec '${process.execPath}' '${compiled('src/cli/main.ts')}' "$@"`)
  command('npx', 'exec "$@"')
  const config = { extends: '../tsconfig.json', compilerOptions: { allowJs: true }, include: ['.'] }
  writeFileSync(join(folder, 'sources.json'), JSON.stringify(config))
  writeFileSync(join(folder, 'package.json'), JSON.stringify({ name: 'shop', type: 'module' }))
}

async function createReader(): Promise<Reader> {
  install()
  const own = new Map(await Promise.all(ports.map(async (port) => [port, String(await freePort())] as const)))
  let seen = ''
  const fitted = (code: string): string =>
    code
      .replaceAll(/\b(?:8787|4000)\b/g, (port) => own.get(port)!)
      .replaceAll(installs, '')
      .replace('whsec_…', () => /whsec_\S+/.exec(seen)![0])
  const env = {
    ...process.env,
    PATH: `${folder}:${process.env.PATH}`,
    TSX_TSCONFIG_PATH: join(folder, 'sources.json'),
    DATABASE_URL: database.url,
    PORT: own.get('8787'),
    MILLRACE_URL: `http://localhost:${own.get('8787')}`,
  }

  async function run(code: string): Promise<void> {
    const child = spawn('bash', ['-euc', code], {
      cwd: folder,
      env,
      detached: true,
      stdio: ['ignore', 'pipe', 'pipe'],
    })
    running.push(child)
    const before = seen.length
    for (const stream of [child.stdout, child.stderr])
      stream.on('data', (text: Buffer) => (seen += text.toString('utf8')))
    if (!stays.test(code))
      expect([await once(child, 'exit'), seen.slice(before)]).toEqual([[0, null], expect.anything()])
    else if (!code.includes('worker'))
      await vi.waitFor(() => expect(seen.slice(before)).toMatch(/is running|Listening/), { timeout: 60_000 })
  }

  return {
    seen: () => seen,
    async follow(page) {
      for (const { language, code } of blocksOf(page)) {
        const file = /^\/\/ (\S+\.[jt]s)\n/.exec(code)?.[1]
        // the page shows a part of what `init` has written
        if (file === 'millrace.ts')
          expect(readFileSync(join(folder, file), 'utf8').split('\n')).toEqual(
            expect.arrayContaining(code.split('\n').slice(1)),
          )
        else if (file !== undefined) writeFileSync(join(folder, file), fitted(code))
        if (language === 'sh') await run(fitted(code))
      }
    },
  }
}

it('the first four pages lead from an empty project to a verified webhook', async () => {
  const reader = await createReader()
  for (const page of ['start/install', 'events/publish', 'webhooks/index', 'webhooks/verify'])
    await reader.follow(`docs/${page}.md`)
  await vi.waitFor(
    () => {
      expect(reader.seen()).toMatch(/verified evt_\w+ \{\s+type: 'order.placed'/)
      // the line may begin with curl's progress meter
      expect(reader.seen()).toContain('refused MillraceError: webhook-id is missing')
    },
    { timeout: 60_000 },
  )
  expect(reader.seen()).toMatch(/published at offset 1$/m)
  expect(reader.seen()).toContain('401 Unauthorized')
  // the event from before the webhook isn't sent
  expect(reader.seen().match(/verified evt_/g)).toHaveLength(1)
}, 240_000)

describe('the tests on the page about testing', async () => {
  const appFile = recipeOf('start/install.md', '// millrace.ts')
  const declared = await runRecipe<object>(appFile, { days, defineApp }, '{ app, events }')
  const given = { ...declared, minutes, testApp, Pool, expect, it, onTestFinished }
  for (const text of ['// webhooks.test.ts', 'new Pool('])
    await runRecipe(recipeOf('webhooks/test.md', text), given, 'undefined')
})

it('the first job is done as the page says', async () => {
  const reader = await createReader()
  await reader.follow('docs/start/first-job.md')
  await vi.waitFor(() => expect(reader.seen()).toContain("sending { to: 'ada@example.com' }"), {
    timeout: 60_000,
  })
}, 160_000)
