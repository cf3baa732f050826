import { sql } from 'drizzle-orm'
import { listWorkers } from '../admin/health/workers.ts'
import { isMillraceError, MillraceError } from '../base/errors/millrace-error.ts'
import type { Db } from '../postgres/db/port.ts'
import { runQuery } from '../postgres/db/run.ts'
import { publicFetchFlag, refusalAdvice, type SendRefusal } from '../base/errors/send-refusal.ts'
import { readConfig } from './init/edits/config-file.ts'
import { createDraft, type Draft } from './init/edits/draft.ts'
import { hasCode } from './init/edits/source-code.ts'
import { cfFile } from './init/platforms/cf.ts'
import { privateOriginFlag } from './init/platforms/public-fetch.ts'
import { wranglerFiles, type WranglerConfig } from './init/platforms/wrangler.ts'
import type { Io } from './io.ts'

/** A Worker that the project can deploy. */
interface Worker {
  /** Where it is configured, such as `env.staging of wrangler.toml`. */
  place: string
  flags: readonly string[]
  hasProxy: boolean
}

/**
 * Stops the deploy of a Worker that may not send (W6), unless a forwarder works on the database. Otherwise, a customer
 * would be the first to notice.
 *
 * @throws INVALID_SETTING with the remedies
 */
export async function assertSomebodySends(io: Io, db: Db): Promise<void> {
  const refused = workersIn(io).filter((worker) => refusalOf(worker) !== undefined)
  if (refused.length === 0) return
  if (await orNo(listWorkers(db).then((all) => all.some(({ kind }) => kind !== 'drain')))) return
  const needsSender = await orNo(hasEndpoints(db))
  const worker = refused.find(({ flags }) => needsSender || !flags.includes(privateOriginFlag))
  if (worker === undefined) return
  const refusal = refusalOf(worker)!
  const onlyJobs =
    refusal === 'flag' && !needsSender ? ` If the app only has jobs, add ${privateOriginFlag} instead.` : ''
  throw new MillraceError(
    'INVALID_SETTING',
    `the Worker in ${worker.place} would send no webhook, and no forwarder works on this database. ${refusalAdvice[refusal]} A forwarder has to run before the deploy, after a \`millrace migrate\` of its own.${onlyJobs}`,
    { details: { setting: refusal === 'flag' ? 'compatibility_flags' : 'MILLRACE_EGRESS_PROXY' } },
  )
}

function refusalOf({ flags, hasProxy }: Worker): SendRefusal | undefined {
  if (hasProxy) return 'proxy'
  return flags.includes(publicFetchFlag) ? undefined : 'flag'
}

/** A script's `--env` can't be seen from here, so all environments count unless CLOUDFLARE_ENV names one. */
function workersIn({ cwd, env }: Io): Worker[] {
  const draft = createDraft(cwd)
  const script = env.npm_lifecycle_script ?? ''
  const hasProxy = Boolean(env.MILLRACE_EGRESS_PROXY)
  if (hasCode(draft, cfFile, /MILLRACE_/) && !/\bwrangler deploy\b(?!.*new-config)/.test(script))
    return [workerOfCf(draft, hasProxy)]
  const file = wranglerFiles.find(draft.exists)
  // the project may have another Worker, without Millrace
  if (file === undefined || !(draft.read(file).includes('MILLRACE_') || /\bwrangler\b/.test(script)))
    return []
  const top = readConfig<WranglerConfig>(draft, file)
  if (top === undefined) return []
  return [['', top] as const, ...Object.entries(top.env ?? {})]
    .filter(([name]) => !env.CLOUDFLARE_ENV || name === env.CLOUDFLARE_ENV)
    .map(([name, own]) => ({
      place: name === '' ? file : `env.${name} of ${file}`,
      flags: own.compatibility_flags ?? top.compatibility_flags ?? [],
      hasProxy: hasProxy || Boolean(own.vars?.MILLRACE_EGRESS_PROXY),
    }))
}

function workerOfCf(draft: Draft, hasProxy: boolean): Worker {
  const has = (code: string): boolean => hasCode(draft, cfFile, new RegExp(code))
  const flags = [publicFetchFlag, privateOriginFlag].filter(has)
  return { place: cfFile, flags, hasProxy: hasProxy || has('MILLRACE_EGRESS_PROXY') }
}

async function hasEndpoints(db: Db): Promise<boolean> {
  const { webhooks, queues } = db.tables
  const rows = await runQuery(
    db,
    sql`select 1 as found where exists (select from ${webhooks})
      or exists (select from ${queues} q where q.target_url is not null)`,
  )
  return rows.length > 0
}

/** A database without Millrace's tables has neither forwarders nor endpoints. */
function orNo(answer: Promise<boolean>): Promise<boolean> {
  return answer.catch((error: unknown) =>
    isMillraceError(error) && error.code === 'NOT_MIGRATED' ? false : Promise.reject(error),
  )
}
