import { sql } from 'drizzle-orm'
import { ownTransactionControl } from '../../postgres/db/adapters/loan.ts'
import { fixedStatement } from '../../postgres/db/fixed-statement.ts'
import { pastThePool } from '../../postgres/db/past-the-pool.ts'
import type { Db, Executor } from '../../postgres/db/port.ts'
import { quotedName } from '../../postgres/db/sql-text.ts'
import { qualified, runQuery } from '../../postgres/db/run.ts'
import { isMillraceError, MillraceError } from '../../base/errors/millrace-error.ts'
import { within } from '../../base/ports/deadline.ts'
import type { Clock } from '../../base/ports/ports.ts'
import type { ClaimedMessage } from '../queues/message.ts'
import { giveUp } from './give-up.ts'
import type { Journal } from './journal.ts'
import { isInTransaction } from './mark-transaction.ts'
import type { RunRecord } from './run-record.ts'
import type { StepWrite } from './save-steps.ts'
import type { StepAttempt } from './step-attempt.ts'

/** What {@link saveInTransaction} needs. */
export interface SaveParts {
  db: Db
  clock: Clock
  journal: Journal
  /** Undefined: it has nothing to store. */
  record: RunRecord | undefined
  message: ClaimedMessage
  attempt: StepAttempt
}

/** The state in which a step's function has left its transaction. */
interface Found {
  isolation: string
  /** Its `application_name`. */
  mark: string
  /** By its own choice. A server that is read-only may recover. */
  isReadOnly: boolean
  /** These two were put aside. Null: there was no need. */
  role: string | null
  lockTimeout: string | null
}

/** A pooler whose connections are all taken by such transactions never answers. */
const confirmMs = 10_000

/**
 * Saves a step as the last write of its transaction, whatever the step's function has done to that (R2). Two statements;
 * one more each above READ COMMITTED, after a change of role or `lock_timeout`, and for output and logs.
 *
 * @throws GIVEN_UP if another attempt would fail in the same way
 */
export async function saveInTransaction(tx: Executor, step: StepWrite, parts: SaveParts): Promise<void> {
  const [found] = await runQuery<Found>(tx, prepare(tx, [quotedName(tx.schema)]))
  const { isolation, mark, isReadOnly, role, lockTimeout } = found!
  // The function may have chosen another name. Or it has committed, in a way that its loan can't see, and must not run again.
  if (mark !== (parts.attempt.mark ?? mark) && !(await isInTransaction(tx)))
    throw giveUp(ownTransactionControl().message)
  if (isReadOnly)
    throw giveUp(
      'the transaction is read-only, so it cannot save the step: use step.run for work that only reads',
    )
  // with one session, nothing changes after the snapshot, and nobody could confirm the lease
  const isCurrent = isolation.startsWith('read ') || parts.db.pool?.hasOneSession === true
  const save = (): Promise<unknown> => parts.journal.saveIn(tx, step)
  const saving: Promise<unknown> = isCurrent
    ? (parts.record?.saveIn(tx).then(save) ?? save())
    : saveUnderSnapshot(tx, step, parts)
  await saving.catch(explainRefusal)
  // deferred triggers run at the commit
  if (role !== null || lockTimeout !== null) await runQuery(tx, restore(tx, [role, lockTimeout]))
}

/** See drizzle/functions/queues/run_lock.sql. */
async function saveUnderSnapshot(
  tx: Executor,
  { result = null, ...step }: StepWrite,
  { db, clock, journal, record, message: { id, lease }, attempt }: SaveParts,
): Promise<void> {
  const outside = <Result>(what: string, statement: (on: Db) => Promise<Result>): Promise<Result> =>
    attempt.unlessCutOff(() => within(clock, { ms: confirmMs, what }, pastThePool(db, clock, statement)))
  if (record !== undefined) await outside('storing output and logs', (on) => record.saveIn(on))
  // from now on, saves look for steps without a position, also if the answer to the commit is lost
  journal.reload()
  await runQuery(
    tx,
    sql`select ${qualified(tx, 'commit_step')}(${id}::bigint, ${JSON.stringify(step)}::text::json, ${result}::text) is null`,
  )
  const confirm = sql`select ${qualified(db, 'confirm_lease')}(${id}::bigint, ${lease}::uuid) as held`
  const [row] = await outside('checking the lease', (on) => runQuery<{ held: boolean }>(on, confirm))
  if (row!.held) return
  // a transaction that has lost its connection has no lock either, and must fail with that error, which is retried
  await runQuery(tx, sql`select 1`)
  throw new MillraceError('CONFLICT', 'the run was cancelled, or continues elsewhere')
}

/** Gives advice if the transaction's role may not save a step. */
export function explainRefusal(error: unknown): never {
  if (!isMillraceError(error) || error.details.sqlState !== '42501') throw error
  throw giveUp(
    `${error.message}. The role that db logs in with has to be able to save the step. In step.batch, end with \`reset role\``,
  )
}

/**
 * It doesn't name our schema, which the role may not be allowed to use. The checkpoint may have to wait for that of
 * another step.
 */
const prepare = fixedStatement(
  () => `select s.*, case when s.role is not null then set_config('role', null, true) end as reset,
      case when s."lockTimeout" is not null then set_config('lock_timeout', '0', true) end as waits
    from (
      select current_setting('transaction_isolation') as isolation, current_setting('application_name') as mark,
        current_setting('transaction_read_only')::boolean and not pg_is_in_recovery()
          and not current_setting('default_transaction_read_only')::boolean as "isReadOnly",
        case when current_setting('role') = 'none'::text then null
          when not has_schema_privilege(to_regnamespace($1::text)::oid, 'usage'::text) then current_setting('role')
          when not has_table_privilege(to_regclass($1::text || '.steps'::text)::oid, 'insert'::text) then current_setting('role')
          end as role,
        nullif(current_setting('lock_timeout'), '0'::text) as "lockTimeout"
      offset 0) s`,
)

const restore = fixedStatement(
  () => `select set_config('role', coalesce($1::text, current_setting('role')), true) as role,
    set_config('lock_timeout', coalesce($2::text, '0'::text), true) as waits`,
)
