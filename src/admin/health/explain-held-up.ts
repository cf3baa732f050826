import type { Stall } from '../../base/api/overview.ts'
import type { Stuck } from '../../base/api/stuck.ts'
import { counted } from '../../base/errors/text.ts'
import { lockNotAvailable } from '../../postgres/db/translate-error.ts'
import type { Addition } from './additions.ts'
import type { OpenWriter } from './open-writers.ts'

/** A row of `set_aside`, with the stream, job or queue that it belongs to. */
export interface HeldUp extends Record<'tenant' | 'state' | 'table' | 'constraint', string | null> {
  kind: keyof typeof tablesOf
  name: string
  ownerKind: Stuck['kind']
  owner: string
  isConsumer: boolean
  since: string
  retryAt: string
  /** Since the last refusal. */
  secondsAgo: number
}

/** What may hold an item up. */
interface Suspects {
  writers: readonly OpenWriter[]
  additions: readonly Addition[]
}

type Words = [why: string, advice: string]

const ofDelivery =
  /^(webhook.*|deliver.*|attempts|successes|former_urls|sent_requests|skipped_events|failed_events|backlog|events)$/
const ofRuns =
  /^(messages|dead_letters|run.*|steps|job_.*|dedupe_.*|fan_out.*|queue.*|un.*|cancellations|blocked_priorities|offsets)$/

/** The tables that each kind of work writes. */
const tablesOf = {
  webhook: ofDelivery,
  texts: ofDelivery,
  events: ofRuns,
  choices: ofRuns,
  sweep: ofRuns,
  deadline: ofRuns,
  alerts: /^(events|job_alerts|unreported_failures)$/,
}

/** Puts into words what holds up items of one owner, and what to do. */
export function explainHeldUp(alike: readonly HeldUp[], suspects: Suspects, schema: string): Stuck {
  const first = alike[0]!
  const [why, advice] =
    first.state === lockNotAvailable ? ofLock(first, suspects.writers) : ofRefusal(first, suspects.additions)
  const retry = `Millrace tries again at ${first.retryAt.slice(0, 19)}Z.`
  // for these kinds, the worker keeps the time itself
  const sooner = ['texts', 'choices'].includes(first.kind)
    ? ''
    : ` Once the cause is gone, this lets the next worker that looks try at once, unless one still holds unsaved outcomes: \`delete from "${schema}".set_aside where kind = '${first.kind}'\`.`
  return {
    kind: first.ownerKind,
    name: first.owner,
    needs: 'write',
    level: 'warn',
    count: alike.length,
    since: first.since,
    summary: `${describeItems(alike)} since ${first.since.slice(0, 19)}Z, because ${why}`,
    advice: `${advice} ${retry}${sooner}`,
  }
}

/** A better cause for a stall, if there is one. */
export function explainHeldStall(
  { kind, name, cause, advice }: Stall,
  items: readonly HeldUp[],
  { writers, additions }: Suspects,
): Partial<Stall> {
  if (cause === 'environment' || kind === 'schedule') return {}
  const isWebhook = kind === 'webhook'
  const holders = writers.filter(({ webhooks }) => isWebhook && webhooks.includes(name))
  if (holders.length > 0)
    return {
      cause: 'open-transaction',
      advice: `Its row is locked by ${some(holders.map(describeWriter), ' or ')}. ${endAdvice(holders)}`,
    }
  const isIt = (item: HeldUp): boolean =>
    isWebhook
      ? item.kind === 'webhook' && item.name === name
      : ['events', 'choices'].includes(item.kind) && item.owner === name
  if (items.some(isIt))
    return {
      cause: 'error',
      advice: 'Postgres refuses or blocks its writes. It is also listed as stuck, with the cause.',
    }
  const added = cause === 'unknown' ? additionsTo(isWebhook ? ofDelivery : ofRuns, additions) : ''
  return added ? { advice: `${advice} If the log has an error from Postgres, check ${added}.` } : {}
}

function describeItems(alike: readonly HeldUp[]): string {
  const { kind, isConsumer } = alike[0]!
  const names = some(alike.map(({ name, tenant }) => (tenant === null ? name : `${name} of ${tenant}`)))
  const the = (noun: string): string => `the ${noun}${alike.length === 1 ? '' : 's'} ${names}`
  return {
    webhook: `has held back ${the('webhook')}`,
    texts: `has logged the attempts of ${the('webhook')} without their responses and errors`,
    events: isConsumer ? 'has not woken its consumer' : 'has started no runs for new events',
    choices: 'has started no runs for new events',
    alerts: 'has not published job.failed',
    sweep: 'has not been cleaned up',
    deadline: `has not applied the deadline of ${the('run')}`,
  }[kind]
}

function ofLock({ kind, secondsAgo }: HeldUp, writers: readonly OpenWriter[]): Words {
  const earlier = writers.filter(({ seconds }) => (seconds ?? Infinity) >= secondsAgo)
  const near = earlier.filter(({ tables }) => tables.some((table) => tablesOf[kind].test(table)))
  if (near.length === 0)
    return [
      'a write has waited for a lock',
      'No open transaction has held locks on its tables since the last try.',
    ]
  return [
    `a write waits for a lock, probably that of ${some(near.map(describeWriter), ' or ')}`,
    endAdvice(near),
  ]
}

function ofRefusal({ kind, state, table, constraint }: HeldUp, additions: readonly Addition[]): Words {
  const refuses = `refuses a write${table === null ? '' : ` to ${table}`}${state === null ? '' : ` (SQL state ${state})`}`
  const log = "The worker's log has Postgres's message."
  const change = `${log} Ask whoever added the cause to change or remove it.`
  if (constraint !== null) {
    const known = additions.find(({ name }) => name === constraint)
    return [`the ${known?.kind ?? 'constraint'} ${constraint} ${refuses}`, known ? change : log]
  }
  const added = additionsTo(tablesOf[kind], additions)
  return added ? [`Postgres ${refuses}. The cause may be ${added}`, change] : [`Postgres ${refuses}`, log]
}

function additionsTo(tables: RegExp, additions: readonly Addition[]): string {
  const near = additions.filter(({ table }) => tables.test(table))
  // a publication can have every table
  const distinct = near.filter(
    (one, index) => near.findIndex(({ kind, name }) => kind === one.kind && name === one.name) === index,
  )
  const names = distinct.map(
    ({ kind, name, table }) => `the ${kind} ${plain(name)}${kind === 'publication' ? '' : ` on ${table}`}`,
  )
  return some(names, ' or ', 10)
}

function describeWriter({ pid, facts, seconds, tables }: OpenWriter): string {
  const age =
    seconds !== null && `open for ${seconds < 60 ? `${seconds} s` : `${Math.floor(seconds / 60)} min`}`
  const all = [plain(facts), age, `with locks on ${some(tables)}`]
  return `${pid === null ? 'a transaction in pg_prepared_xacts' : `pid ${pid}`} (${all.filter(Boolean).join(', ')})`
}

/** The command is only for a single suspect. It does nothing if that session is busy, or has begun another transaction. */
function endAdvice(writers: readonly OpenWriter[]): string {
  const { pid, xid } = writers[0]!
  const ask = 'Ask its owner to commit or roll back.'
  if (writers.length > 1 || xid === null) return ask
  return `${ask} If the transaction was forgotten and its changes may be lost, run this as its role: \`select pg_terminate_backend(pid) from pg_stat_activity where pid = ${pid} and backend_xid = '${xid}' and state = 'idle in transaction'\`.`
}

function some(names: readonly string[], between = ', ', most = 3): string {
  const rest = names.length > most ? [counted(names.length - most, 'other')] : []
  return [...names.slice(0, most), ...rest].join(between)
}

/** In advice, backticks mark a command. A name must not be able to pass for one. */
function plain(name: string): string {
  return name.replaceAll('`', "'")
}
