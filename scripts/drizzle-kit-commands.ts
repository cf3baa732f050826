// drizzle-kit has no hooks, but it loads drizzle.config.ts before it changes anything.
import { execFileSync, spawnSync } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import { parseArgs } from 'node:util'
import { config } from 'dotenv'
import pg from 'pg'
import { withEnvFiles } from '../src/runtime/node/env-files.ts'
import type { Target } from './drizzle-kit-target.ts'

const refusals = new Map([
  [
    'push',
    "would drop Millrace's view, and create none of its SQL functions. Run `npm run db:migrate` instead. If you have changed the schema, run `npm run db:generate` first.",
  ],
  [
    'drop',
    'would delete a migration that databases may have applied. To undo a change, revert its source and run `npm run db:generate`.',
  ],
])

/** In drizzle-kit's process, stops the commands that would do harm. For `migrate`, it returns the database's address. */
export function prepareDrizzleKit(): string | undefined {
  if (!/drizzle-kit(?:[\\/]bin\.cjs)?$/.test(process.argv[1] ?? '')) return undefined
  const [command = ''] = parseArgs({ strict: false, options: { config: { type: 'string' } } }).positionals
  if (refusals.has(command)) refuse(command, refusals.get(command)!)
  return command === 'migrate' ? prepareMigrate() : undefined
}

function refuse(command: string, why: string): never {
  console.error(`Nothing was changed: \`drizzle-kit ${command}\` ${why}`)
  process.exit(1)
}

/** drizzle-kit applies the migrations to a new database, and `millrace migrate` finishes the installation. */
function prepareMigrate(): string {
  const options = { env: withoutDotEnv(), encoding: 'utf8' } as const
  // by now, nothing tells whether the address in .env was also set in the shell
  const { DATABASE_URL } = process.env
  if (DATABASE_URL && DATABASE_URL !== withEnvFiles(options.env, '.', () => {}).env.DATABASE_URL)
    refuse(
      'migrate',
      'reads DATABASE_URL in .env, but Millrace finds another. Run `npm run db:migrate` instead.',
    )
  const target = JSON.parse(
    execFileSync(process.execPath, argsOf('drizzle-kit-target.ts'), options),
  ) as Target
  if ('reason' in target) process.exit(migrate(`instead, because Drizzle's migrator ${target.reason}`))
  process.once('exit', (code) => {
    if (code === 0) process.exitCode = migrate('to finish the installation')
    else console.error('\ndrizzle-kit has failed. Run `npm run db:migrate`, which explains its errors.')
  })
  fixSearchPath()
  return target.url
}

/**
 * Gives Drizzle's transaction, and the table for its record, the search path of `millrace migrate`. Otherwise a migration could run
 * another role's function in `public`, or stay bound to it. A pooler would refuse or lose a setting of the session.
 */
function fixSearchPath(): void {
  const { query } = pg.Client.prototype
  pg.Client.prototype.query = function (this: pg.Client, given: pg.QueryConfig, ...rest: unknown[]) {
    const text = `set local search_path = pg_catalog, pg_temp; ${given.text}`
    const starts = /^\s*(?:begin$|CREATE TABLE IF NOT EXISTS "\w+"\."__drizzle_migrations")/.test(given.text)
    return Reflect.apply(query, this, [starts ? { ...given, text } : given, ...rest])
  } as typeof query
}

function migrate(why: string): number {
  console.log(`\nRunning \`millrace migrate\` ${why}.`)
  const args = [...argsOf('../src/cli/main.ts'), 'migrate']
  return spawnSync(process.execPath, args, { stdio: 'inherit', env: withoutDotEnv() }).status ?? 1
}

function argsOf(program: string): string[] {
  return ['--import', 'tsx', fileURLToPath(new URL(program, import.meta.url))]
}

/** drizzle-kit has loaded all of `.env`. Millrace reads it again, and leaves out what belongs to another database. */
function withoutDotEnv(): NodeJS.ProcessEnv {
  const { parsed = {} } = config({ processEnv: {} })
  return Object.fromEntries(
    Object.entries(process.env).filter(
      ([name, value]) => !/^(?:DATABASE_URL|MILLRACE_)/.test(name) || value !== parsed[name],
    ),
  )
}
