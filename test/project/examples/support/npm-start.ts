import { execFile } from 'node:child_process'
import { chmodSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import pg from 'pg'
import { startMillraceProcess, type MillraceProcess } from '../../../support/millrace-process.ts'

/** A running `npm start`, and what it has printed. */
export interface NpmStart extends MillraceProcess {
  url: string
  key: string
  /** Of the embedded Postgres. */
  databaseUrl: string
  exampleLink: string | undefined
}

const manifest = readFileSync(new URL('../../../../package.json', import.meta.url), 'utf8')
const startScript = (JSON.parse(manifest) as { scripts: { start: string } }).scripts.start.split(' ').at(-1)!

/** Starts it on a free port, and waits for its welcome. */
export async function npmStart(folder: string, more: Record<string, string> = {}): Promise<NpmStart> {
  // for root, Postgres runs as another user, and would keep its data elsewhere
  chmodSync(folder, 0o755)
  const env = {
    MILLRACE_DATA_DIR: join(folder, '.millrace'),
    DATABASE_URL: '',
    MILLRACE_ENCRYPTION_KEY: '',
    ...more,
  }
  const started = startMillraceProcess({ script: startScript, args: ['--port', '0'], env })
  await started.said('Press Ctrl-C', 180_000).catch(async (error: unknown) => {
    await started.stop()
    throw error
  })
  const printed = (label: string): string | undefined =>
    new RegExp(`^  ${label.padEnd(10)}(\\S+)$`, 'm').exec(started.output())?.[1]
  return {
    ...started,
    ...{
      url: printed('API')!,
      key: printed('key')!,
      databaseUrl: printed('')!,
      exampleLink: printed('example'),
    },
  }
}

/** Runs commands as in a second terminal, and returns what they print. */
export async function runInShell(commands: string, cwd: string): Promise<string> {
  const env = { PATH: process.env.PATH }
  return (await promisify(execFile)('sh', ['-ec', commands], { cwd, env })).stdout
}

export async function queryAt(connectionString: string, text: string): Promise<unknown[]> {
  const client = new pg.Client({ connectionString })
  await client.connect()
  return client
    .query(text)
    .then(({ rows }) => rows as unknown[])
    .finally(() => client.end())
}
