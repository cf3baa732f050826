import { backfill, type Batch } from '../events/table-changes/backfill.ts'
import { maxCounted, planBackfill, type BackfillPlan } from '../events/table-changes/backfill-plan.ts'
import { listWatchedTables, type WatchedTable } from '../events/table-changes/watched-tables.ts'
import { ask } from './confirm.ts'
import type { Cli } from './io.ts'
import { printable } from './printable.ts'
import { createProgress } from './publish/progress.ts'
import { counted } from '../base/errors/text.ts'
import { createStyle } from './style.ts'
import { usageError } from './usage-error.ts'
import { withDatabase } from './with-database.ts'

/** Backfills a table until it is done, or the user interrupts. */
export async function runBackfill(cli: Cli, name: string, flags: { yes?: boolean }): Promise<void> {
  const { io } = cli
  await withDatabase(io, 'millrace backfill', async ({ db, description }) => {
    const watched = choose(await listWatchedTables(db), name)
    const { table, stream, rows } = watched
    const plan = await planBackfill(db, watched).then(
      ({ rows, readers }) => (rows === null ? null : describePlan(watched, rows, readers)),
      // the backfill itself may still work, and says why if it doesn't
      () =>
        `This publishes the rows of ${printable(table)} to ${stream}. Could not count them, or their readers.\n`,
    )
    if (plan !== null) {
      io.stderr.write(plan)
      const asks = flags.yes !== true && io.stdin.isTTY && io.stderr.isTTY
      if (asks && !/^y(es)?$/i.test(await ask(io, 'Publish them? [y/N] ')))
        throw usageError('Nothing was published.')
    }
    const progress = createProgress(io, { name: printable(table), total: rows })
    let batch: Batch = { rows: 0, done: false, byAnother: false }
    let before: number | undefined
    try {
      for await (batch of backfill(db, table)) {
        before ??= batch.rows
        progress.update({ done: batch.rows, events: batch.rows - before })
        if (io.signal.aborted) break
      }
    } finally {
      progress.clear()
    }
    const style = createStyle(io.stdout, io.env)
    const published = batch.byAnother
      ? 'another backfill has published the rest'
      : `published ${counted(batch.rows, 'row')}`
    const what = `${published} of ${printable(table)} to ${stream}`
    if (batch.done) return void io.stdout.write(`${style.green('✓')} ${what}: ${description}\n`)
    io.stdout.write(`${style.yellow('!')} ${what} so far. Run the command again to continue.\n`)
    cli.exitCode = 1
  })
}

function describePlan(watched: WatchedTable, rows: number, readers: BackfillPlan['readers']): string {
  const estimate = Math.max(rows, watched.rows ?? 0)
  const amount =
    rows < maxCounted
      ? counted(rows, 'row')
      : `${estimate > rows ? 'about' : 'at least'} ${counted(estimate, 'row')}`
  const lines = readers.flatMap(({ kind, count, names }) => [
    ...names.map((name) => `  ${kind} ${printable(name)}\n`),
    ...(count > names.length ? [`  and ${counted(count - names.length, `more ${kind}`)}\n`] : []),
  ])
  const who = readers.length === 0 ? 'No webhook, job or consumer reads them yet.' : 'They go to:'
  return `This publishes ${amount} of ${printable(watched.table)} to ${watched.stream}. ${who}\n${lines.join('')}`
}

function choose(watched: readonly WatchedTable[], given: string): WatchedTable {
  const unquoted = (text: string): string => text.replaceAll('"', '')
  const found = watched.filter(({ table, name }) => [table, name].map(unquoted).includes(unquoted(given)))
  // a role without grants can give its own table that name, and a trigger like ours
  const working = found.length > 1 ? found.filter(({ lacksGrants }) => !lacksGrants) : found
  if (working.length === 1) return working[0]!
  const names = (found.length > 1 ? found : watched).map(({ table }) => table).join(', ')
  if (found.length > 1) throw usageError(`several watched tables have that name: choose one of ${names}`)
  throw usageError(
    `${given} is not watched: call millrace.watch_table first${names === '' ? '' : `, or choose one of ${names}`}`,
  )
}
