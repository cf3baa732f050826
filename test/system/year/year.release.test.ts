import { days } from 'millrace/app'
import { afterAll, beforeAll, expect, it } from 'vitest'
import { neverFilledTables, tablesWith, takeCensus, type Content } from './support/census.ts'
import { openInstallation, type Installation } from './support/installation.ts'
import { daysOf, isConfiguration, kinds } from './support/manual.ts'
import { settings } from './support/shop.ts'
import { erasuresOf, leak, liveWeek, periodWeeks, setUp, type Leak } from './support/traffic.ts'
import { eventsEach, troubledCustomers } from './support/troubled.ts'

const weeks = 52
const quietWeeks = 13

/** Tables that this year leaves empty, and why they can't keep anything. */
const neverFilled: Record<string, string> = {
  backfills: 'a row for each backfill that was interrupted',
  deployment_timers: "only with a platform's queue; a row goes when its time has passed",
  timers: 'likewise',
  left_wakes: 'needs commits that queue; each tick of the relay deletes all rows but its own',
  missed_releases: 'needs two sessions; the next claim takes the row',
  stopping_runs: 'needs a cancellation while code runs; the sweep deletes the row after its lease',
  queue_fronts: "needs another session's old snapshot; the sweep deletes the row after it",
  queued_changes: 'no row outlives its transaction',
  truncations: 'likewise',
  saved_deliveries:
    'needs a resend of events that have failed; the clean-up deletes its rows after that resend',
  set_aside: 'needs a refusal; a row for each item, which a refusal on a later day deletes',
  successes: 'only a release without receipts writes it; its rows go after 7 days',
  sequence_marks: 'a row for each sequence',
}

/** Millrace's own state, which may stay, each with a query for the most rows that it may have. */
const ownState: Record<string, string> = {
  installation: 'select 1',
  ancestry: 'select 1',
  migrations: 'select count(*) from millrace.migrations',
  scans: 'select 8',
  drain_slots: 'select 51',
  workers: `select count(*) + 1 from millrace.deployments where state = 'current'`,
  horizon_marks: 'select count(*) from millrace.streams',
  routed_streams: 'select count(*) from millrace.streams',
  held_ranges: 'select count(distinct stream_id) from millrace.reader_states where holds_from is not null',
}

let installation: Installation
let troubled: ReturnType<typeof troubledCustomers>
/** For each week, after its clean-up. */
const history: Content[][] = []
/** For each erased customer, the tables that had its data just before, and after. */
const erasures: { tenant: string; before: string[]; after: string[] }[] = []
/** The same for single events. */
const leaks: (Leak & { before?: string[]; after?: string[]; events?: number })[] = []
/** For each erasure, how many logged answers to successes quoted its data. */
const answers: { of: string; before: number; after: number }[] = []
/** Every event that `millrace.audit` has had at the end of a week, by its offset. */
const audit = new Map<string, AuditRow>()
/** For each erased customer, how many changes of its webhooks were stored just before, and after. */
const changes: { before: number; after: number }[] = []

type AuditRow = { offset: string; key: string; tenant: string | null; data: object; headers: object | null }

function readAudit(): Promise<AuditRow[]> {
  return installation.query<AuditRow>(
    `select e.* from millrace.events e join millrace.streams s on s.id = e.stream_id where s.name = 'millrace.audit'`,
  )
}

async function countingAnswers<Result>(of: string, erase: () => Promise<Result>): Promise<Result> {
  const count = async () =>
    (await installation.query('select 1 from millrace.sent_requests where strpos(answer, $1) > 0', [of]))
      .length
  const before = await count()
  const result = await erase()
  answers.push({ of, before, after: await count() })
  return result
}

beforeAll(async () => {
  installation = await openInstallation()
  troubled = troubledCustomers(installation)
  for (let week = 0; week <= weeks + quietWeeks; week++) {
    if (week < weeks && week % periodWeeks === 0) await installation.deploy(week / periodWeeks)
    if (week === 0) await setUp(installation)
    if (week < weeks) await liveWeek(installation, week)
    leaks.push(...(await leak(installation, week)))
    await troubled.live(week)
    await installation.runCron()
    await troubled.observe()
    for (const due of leaks.filter(({ erasedIn }) => erasedIn === week)) {
      due.before = await tablesWith(installation, due.marker)
      due.events = (
        await countingAnswers(due.marker, () => installation.shop().orders.erase([due.offset]))
      ).events
      due.after = await tablesWith(installation, due.marker)
    }
    for (const tenant of erasuresOf(week).filter(() => week < weeks)) {
      const before = await tablesWith(installation, tenant)
      const ids = (await readAudit()).filter((event) => event.tenant === tenant).map(({ key }) => key)
      await countingAnswers(tenant, () => installation.shop().app.store.tenants.erase(tenant))
      changes.push({
        before: ids.length,
        after: (await readAudit()).filter(({ key }) => ids.includes(key)).length,
      })
      erasures.push({ tenant, before, after: await tablesWith(installation, tenant) })
    }
    for (const event of await readAudit()) audit.set(event.offset, event)
    history.push(await takeCensus(installation))
    if (week < weeks + quietWeeks) installation.pass(days(7))
  }
}, 600_000)
afterAll(() => installation.close())

it('fills every table, or says why not, and no clean-up fails', async () => {
  expect(installation.errors).toEqual([])
  expect((await neverFilledTables(installation)).toSorted()).toEqual(Object.keys(neverFilled).toSorted())
  const tables = history[0]!.map(({ table }) => table)
  expect(tables).toEqual(expect.arrayContaining(kinds.flatMap((kind) => kind.tables)))
})

it('U2: a slow, failing, paused or suspended webhook misses nothing, and a forgotten one only after an alert', () => {
  const { forgotten, ...others } = troubled.fates
  for (const [tenant, { received, alerts, goneIn }] of Object.entries(others)) {
    expect({ received, alerts }, tenant).toEqual({ received: eventsEach, alerts: {} })
    expect(goneIn, tenant).toBeLessThanOrEqual(8)
  }
  // its hold ends after 120 days, in week 18. A forgotten consumer then keeps the events until its own alert is a week old
  expect(forgotten).toEqual({ received: 0, alerts: { holds: 17, missed: 20 }, goneIn: 20 })
})

it('O3: leaves nothing of a customer that is erased, at any age', () => {
  // some erasures come after the events or the runs that led to these
  expect(erasures.flatMap(({ before }) => before)).toEqual(
    expect.arrayContaining(['failed_events', 'dedupe_tenants']),
  )
  expect(
    erasures.filter(({ after }) => after.length > 0).map(({ tenant, after }) => [tenant, after]),
  ).toEqual([])
})

it("W21: the history has nothing of an erased customer, no setting's value, and ends", async () => {
  expect(changes.some(({ before }) => before > 0)).toBe(true)
  expect(changes.filter(({ after }) => after > 0)).toEqual([])
  expect(audit.size).toBeGreaterThan(20)
  for (const { data, headers } of audit.values()) {
    const ofDisabling = (data as { by: { kind: string } }).by.kind === 'system' ? ['reason'] : []
    expect(Object.keys({ ...data, ...headers }).toSorted()).toEqual(
      ['webhookId', 'stream', 'fields', 'by', 'state', ...ofDisabling].toSorted(),
    )
    expect(JSON.stringify(data)).not.toMatch(/\/|whsec|customer-/)
  }
  expect(await readAudit()).toEqual([])
})

it('O3: leaves nothing of a single event that is erased, at any age', () => {
  expect(leaks.flatMap(({ before }) => before)).toEqual(
    expect.arrayContaining([
      'events',
      'deliveries',
      'attempts',
      'sent_requests',
      'runs',
      'steps',
      'run_entries',
      'dead_letters',
      'fan_out_children',
    ]),
  )
  // some copies have outlived their event
  expect(leaks.some(({ before, events }) => before!.length > 0 && events === 0)).toBe(true)
  expect(leaks.filter(({ after }) => after?.length !== 0)).toEqual([])
})

it.for(['customer', 'secret'])('O3: leaves no logged answer that quotes an erased %s', (kind) => {
  const found = answers.filter(({ of }) => of.startsWith(kind))
  // those of the operator's endpoint, and of the customer's
  expect(Math.max(...found.map(({ before }) => before))).toBeGreaterThanOrEqual(2)
  expect(found.filter(({ after }) => after > 0)).toEqual([])
})

// The cron runs once a week, so everything can be a week late.
it('O3: keeps no input for longer than the manual says', () => {
  const late = new Map<string, string>()
  history.forEach((census, week) => {
    for (const { table, oldestWeek } of census) {
      const age = 7 * (week - (oldestWeek ?? week))
      const allowed = daysOf(table, settings)
      if (!isConfiguration(table) && age > allowed + 7) late.set(table, `${age} days, not ${allowed}`)
    }
  })
  expect(Object.fromEntries(late)).toEqual({})
})

it('lets no table grow under steady traffic, unless the manual says so', () => {
  const range = (table: string, periodsAgo: number) => {
    const counts = history
      .slice(weeks - periodsAgo * periodWeeks)
      .slice(0, periodWeeks)
      .map((census) => census.find((one) => one.table === table)!.others)
    return { least: Math.min(...counts), most: Math.max(...counts) }
  }
  // the monthly cron can add to a peak, but only a leak also raises the floor
  const growing = history[0]!
    .filter(({ table }) => !isConfiguration(table))
    .map(({ table }) => ({ table, before: range(table, 2), after: range(table, 1) }))
    .filter(({ before, after }) => after.least > before.least && after.most > before.most)
  expect(growing).toEqual([])
})

it('after 90 quiet days, only has configuration, what the manual keeps, and what doctor names', async () => {
  const left = history.at(-1)!
  for (const { table, others } of left.filter((content) => !isConfiguration(content.table))) {
    const [most] = await installation.query<{ rows: number }>(
      `select (${ownState[table] ?? 0})::integer as rows`,
    )
    expect.soft(others, table).toBeLessThanOrEqual(most!.rows)
  }
  const gone = await installation.query(`select r.name from millrace.reader_states r
    where r.kind <> 'job' and not exists (select from millrace.find_reader(r.stream_id, r.kind, r.tenant, r.name))`)
  expect(gone).toEqual([])
  const findings = await installation.doctor()
  const said = findings.filter(({ level }) => level !== 'ok').map(({ text }) => text.split(/[^\w-]+/))
  const waiting = new Set(left.flatMap((content) => content.waiting))
  expect([...waiting].filter((name) => !said.some((words) => words.includes(name)))).toEqual([])
  expect([...waiting]).toEqual(expect.arrayContaining(['approval-0', 'exports', 'retired', 'export-41']))
})
