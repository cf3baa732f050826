// The library alone is the oracle. Each program runs in the library's own transaction, and in those that Millrace lends.
import pg from 'pg'
import { beforeAll, expect, it, onTestFinished, vi } from 'vitest'
import { endsWithin, within } from '../../../src/base/ports/deadline.ts'
import { systemClock } from '../../../src/base/ports/system-ports.ts'
import { uniqueName, useLendingShop } from '../../work/steps/support/app-hosts.ts'
import { extent } from '../../support/extent.ts'
import { testSeed } from '../../support/random.ts'
import { kinds } from './support/borrowers.ts'
import { ownTransaction, programsOf, type Program } from './support/correct-programs.ts'
import { useLines } from './support/invariants.ts'
import { linesIn } from './support/lines.ts'
import { orms } from './support/orms.ts'
import { hasPackage, withVersion } from './support/other-packages.ts'
import { randomProgram } from './support/random-programs.ts'

const shop = useLendingShop()
const { openTransactions, takeStrays } = useLines(shop)
// each cell has a sequence, so `place` shows the order of all its writes, also of those that were rolled back
beforeAll(() =>
  shop.query(`alter database ${new URL(shop.url()).pathname.slice(1)} set search_path = public;
    alter table public.lines add place integer;
    create function public.place() returns trigger language plpgsql
      as 'begin new.place := nextval(''public.'' || new.cell); return new; end';
    create trigger place before insert on public.lines for each row execute function public.place()`),
)

const own = "Millrace's own"
const open = (client: string) => orms[client === own ? 'Drizzle on pg' : client]!(shop.url())

/** Prepares one run of a program, with a client of its own. */
async function prepare(client: string, program: Program, isLent: boolean) {
  const [orm, cell] = [open(client), uniqueName()]
  await Promise.all([orm.transaction(async () => {}), shop.query(`create sequence public.${cell}`)])
  const run = {
    url: shop.url(),
    source: orm.source,
    linesOf: (tx) => linesIn(orm, cell, tx),
    heard: [],
    isLent,
  }
  const results: unknown[] = []
  return {
    cell,
    db: isLent && client === own ? undefined : (program.db?.(run) ?? orm.source),
    handle: async (tx) => void results.push(JSON.stringify(await program.handle(run.linesOf(tx), run))),
    close: () => endsWithin(systemClock, 5_000, orm.close()),
    async outcome() {
      const rows = await shop.query('select n, place from public.lines where cell = $1 order by 1, 2', [cell])
      return {
        heard: run.heard,
        strays: await takeStrays(cell),
        ...(program.isUnordered ? { rows: rows.map(({ n }) => n) } : { rows, results }),
      }
    },
  }
}

function randomPrograms(client: string): [string, Program][] {
  const seeds = Array.from(
    { length: extent(hasPackage('drizzle-orm') ? 4 : 2, 12) },
    (_, at) => `${testSeed()} ${at}`,
  )
  // nobody can tell to which branch a savepoint in SQL belongs
  const orders = /^(pg|Kysely|Prisma 6)/.test(client) ? [false] : [false, true]
  return seeds.flatMap((seed) =>
    orders.map((isUnordered): [string, Program] => [
      `the random program ${seed}${isUnordered ? ', side by side' : ''}`,
      // the library alone would lose rows, so it runs the branches in turn
      { isUnordered, handle: (lines, { isLent }) => randomProgram(seed)(lines, isUnordered && isLent) },
    ]),
  )
}

async function runAlone(client: string, program: Program) {
  const { db, handle, close, outcome } = await prepare(client, program, false)
  await ownTransaction(db, handle).finally(close)
  return outcome()
}

async function runLent(client: string, kind: string, programs: Program[]) {
  const app = shop.create()
  const runs = await Promise.all(programs.map((program) => prepare(client, program, true)))
  const options = { maxAttempts: 1, backoff: { baseMs: 3_600_000 }, timeoutMs: 40_000 }
  const plays = runs.map(({ cell, db, handle }) => kinds[kind](app, cell, { source: db }, options, handle))
  await app.start()
  const errors = await Promise.all(plays.map((play) => play().catch(String)))
  // it waits for the hooks after a commit
  await app.close()
  await expect.poll(openTransactions).toEqual([])
  await Promise.all(runs.map(({ close }) => close()))
  return Promise.all(runs.map(async ({ outcome }, at) => ({ error: errors[at], ...(await outcome()) })))
}

const all = [own, ...Object.keys(orms)]
/** A project with other versions runs all. */
const clients = hasPackage('drizzle-orm') ? all : extent(['Drizzle on pg', 'Knex'], all)

/** In the checkout's short form, only the first client runs those that fit every client. */
function correctPrograms(client: string): [string, Program][] {
  const programs = programsOf(withVersion(client))
  if (hasPackage('drizzle-orm') || client === clients[0]) return programs
  return extent(
    programs.filter(([, program]) => program.clients !== undefined),
    programs,
  )
}

it.each(clients)(
  'C1 R2: correct programs with %s give the same rows, order, results and hooks',
  { timeout: 300_000 },
  async (client) => {
    const titled = [...correctPrograms(client), ...randomPrograms(withVersion(client))].filter(
      ([, { db }]) => client !== own || db === undefined,
    )
    const programs = titled.map(([, program]) => program)
    const expected = await Promise.all(
      titled.map(([what, program]) => within(systemClock, { ms: 60_000, what }, runAlone(client, program))),
    )
    for (const kind of Object.keys(kinds))
      for (const [at, outcome] of (await runLent(client, kind, programs)).entries())
        expect.soft(outcome, `${kind}: ${titled[at]![0]}`).toEqual({ error: null, ...expected[at] })
  },
)

it.each(clients.filter((client) => /pg$|Kysely|Knex|TypeORM|Prisma/.test(client)))(
  'with %s, a batch adds two statements and a step three, also after a savepoint has failed',
  async (client) => {
    // Knex may load another copy
    const driver: typeof pg = client === 'Knex' ? Object(open(client).source).client.driver : pg
    const spy = vi.spyOn(driver.Client.prototype, 'query')
    onTestFinished(() => spy.mockRestore())
    const program: Program = {
      handle: ({ savepoint }) => savepoint(({ run }) => run('select 1 / 0')).catch(() => {}),
    }
    function count(): number {
      const { calls, contexts } = spy.mock
      const at = calls.findLastIndex(([sent]) => String(Object(sent).text ?? sent).includes('1 / 0'))
      // Prisma 8 checks an idle connection with an empty statement
      return calls.filter(
        ([sent], place) => contexts[place] === contexts[at] && (Object(sent).text ?? sent) !== '',
      ).length
    }
    const alone = await runAlone(client, program).then(count)
    const added = (kind: string) => runLent(client, kind, [program]).then(() => count() - alone)
    expect([await added('consumer'), await added('step')]).toEqual([2, 3])
  },
)
