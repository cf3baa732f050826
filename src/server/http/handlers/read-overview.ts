import { sql, type SQL } from 'drizzle-orm'
import type { Overview } from '../../../base/api/overview.ts'
import { isoText } from '../../../postgres/db/sql-text.ts'
import type { Db } from '../../../postgres/db/port.ts'
import { qualified, queryJson } from '../../../postgres/db/run.ts'
import { readDiskUse } from '../../../admin/health/disk.ts'
import { readFormatProblems } from '../../../admin/health/format-problems.ts'
import { explainSnapshot, readOldestSnapshot } from '../../../admin/health/old-snapshot.ts'
import { readStalls, usualScan } from '../../../admin/health/stalls.ts'
import { readStuck } from '../../../admin/health/stuck.ts'
import { readReaderProblems } from '../../../events/streams/reader-problems.ts'
import { listFailingQueues } from '../../../work/queues/failing-queues.ts'
import {
  backlogJson,
  withoutIds,
  type DeliveryBacklog,
} from '../../../webhooks/registry/log/delivery-backlog.ts'
import { latestFailure } from '../../../webhooks/registry/log/get-failure.ts'
import { failingSince } from '../../../webhooks/registry/is-failing.ts'
import { troubledJson, type Troubled } from '../../../webhooks/registry/troubled-webhooks.ts'
import { causeOf } from '../../../webhooks/sending/failure-text.ts'

/** How many rows of each kind are counted, so that an overview always takes about the same time. */
const maxRows = 10_000
/** How many schedules and failing webhooks are listed. */
const maxNamed = 10

/** Of all jobs, or of all other queues. */
interface MessageCounts extends Record<keyof Overview['messages'] | 'dead', number> {
  /** The dead letters that were read, including those that `dead` leaves out. */
  letters: number
}

interface Counts extends Pick<Overview, 'schedules' | 'uses'> {
  backlog: DeliveryBacklog
  failing: (Omit<Overview['failing'][number], 'cause'> & { error: string | null })[]
  troubled: Troubled
  runs: MessageCounts
  plain: MessageCounts
}

/** What needs attention: eight statements, which take a limited time. The one for stalls follows the counts. */
export async function readOverview(db: Db): Promise<Overview> {
  const counting = readCounts(db)
  const [counts, failingQueues, stalled, stuck, formats, readerProblems, disk, holder] = await Promise.all([
    counting,
    listFailingQueues(db),
    counting.then(({ backlog }) =>
      readStalls(db, usualScan, backlog.capped.behind || backlog.lagSeconds > 60),
    ),
    readStuck(db),
    readFormatProblems(db),
    readReaderProblems(db),
    readDiskUse(db),
    readOldestSnapshot(db),
  ])
  const { backlog, runs, plain, schedules } = counts
  const both = (state: keyof MessageCounts): number => runs[state] + plain[state]
  return {
    webhooks: backlog.webhooks,
    deliveries: backlog.deliveries,
    oldestWaitingAt: backlog.oldestWaitingAt,
    messages: {
      ready: both('ready'),
      delayed: both('delayed'),
      leased: both('leased'),
      blocked: both('blocked'),
    },
    deadLetters: both('dead'),
    runs: { ready: runs.ready, leased: runs.leased, dead: runs.dead },
    capped: cappedFields(counts),
    schedules,
    failing: counts.failing.map(({ error, ...webhook }) => ({ ...webhook, cause: causeOf(error ?? '') })),
    troubled: counts.troubled.named.flat(),
    troubledCount: counts.troubled.count,
    uses: counts.uses,
    failingQueues,
    stalled,
    stuck,
    formats,
    readerProblems,
    oldSnapshot: explainSnapshot(holder),
    disk,
  }
}

function cappedFields({ backlog: { capped }, troubled, runs, plain }: Counts): string[] {
  const isFull = (...counts: number[]): boolean => Math.max(...counts) >= maxRows
  // they share an index
  const timed = [runs, plain].map(({ delayed, leased }) => delayed + leased)
  return Object.entries({
    webhooks: capped.webhooks,
    troubledCount: troubled.capped || capped.webhooks,
    'deliveries.retrying': capped.retrying,
    'deliveries.blocked': capped.blocked,
    'deliveries.dead': capped.dead,
    oldestWaitingAt: capped.behind,
    'messages.ready': isFull(runs.ready, plain.ready),
    'messages.delayed': isFull(...timed),
    'messages.leased': isFull(...timed),
    'messages.blocked': isFull(runs.blocked, plain.blocked),
    deadLetters: isFull(runs.letters, plain.letters),
    'runs.ready': isFull(runs.ready),
    'runs.leased': isFull(timed[0]!),
    'runs.dead': isFull(runs.letters),
  }).flatMap(([field, isCapped]) => (isCapped ? [field] : []))
}

async function readCounts(db: Db): Promise<Counts> {
  return queryJson<Counts>(
    db,
    sql`select json_build_object('backlog', ${withoutIds(sql`b.backlog`)}, 'failing', ${failing(db, sql`b.backlog -> 'failingIds'::text`)},
        'troubled', ${troubledJson(db, sql`b.backlog`)},
        'uses', json_build_object('jobs', exists (select from ${db.tables.queues} q where q.is_job),
          'queues', exists (select from ${db.tables.queues} q where not q.is_job)),
        'runs', ${messageCounts(db, true)}, 'plain', ${messageCounts(db, false)}, 'schedules', ${nextSchedules(db)})::text as counts
      from (select ${backlogJson(db, maxRows)} as backlog offset 0) b`,
  )
}

/** Jobs and other queues have their own limits, so that neither hides the other. Each order chooses an index. */
function messageCounts(db: Db, ofJobs: boolean): SQL {
  const { queues, messages, deadLetters } = db.tables
  // one search for each range of queues of this kind, because there can be thousands
  const ranges = sql`select min(q.id) as low, max(q.id) as high from (
      select q.id, q.is_job, count(*) filter (where q.is_job <> ${ofJobs}::boolean) over (order by q.id) as others from ${queues} q) q
    where q.is_job = ${ofJobs}::boolean group by q.others`
  const ofEach = (rows: SQL): SQL => sql`(select r.* from ranges q
    cross join lateral (${rows} limit (select ${maxRows}::integer)) r limit ${maxRows}::integer)`
  const unfinished = [
    sql`m.state in ('delayed', 'leased') order by m.queue_id, m.due_at`,
    sql`m.state = 'ready' order by m.queue_id, m.priority`,
    sql`m.state = 'blocked' order by m.queue_id, m.key desc`,
  ].map((which) =>
    ofEach(sql`select m.state from ${messages} m where m.queue_id between q.low and q.high and ${which}`),
  )
  const byState = ['ready', 'delayed', 'leased', 'blocked'].map(
    (state) => sql`${state}::text, count(*) filter (where m.state = ${state}::text)`,
  )
  const letters = sql`select l.id from ${deadLetters} l where l.queue_id between q.low and q.high order by l.queue_id, l.id`
  return sql`(with ranges as materialized (${ranges}), letters as materialized ${ofEach(letters)}
    select json_build_object(${sql.join(byState, sql`, `)}, 'letters', (select count(*) from letters),
      'dead', (select count(*) from letters l ${ofJobs ? sql`where l.id not in (${failedWithCalls(db)})` : sql``}))
    from (${sql.join(unfinished, sql` union all `)}) m)`
}

/** Of the `letters`, callers whose failure is counted with their called runs (R25). A count that is at its limit stays there. */
function failedWithCalls(db: Db): SQL {
  return sql`select f.o_id from ${qualified(db, 'failed_by_calls')}(${qualified(db, 'failed_callers')}(array(
    select l.id from letters l where (select count(*) from letters) < ${maxRows}::integer))) f where f.o_has_dead`
}

/** Describes the first webhooks in a JSON list of ids. Tenants take turns, so that one can't fill the list. */
function failing(db: Db, ids: SQL): SQL {
  return sql`(select coalesce(json_agg(f), '[]') from (
      select w.id, (select s.name from ${db.tables.streams} s where s.id = w.stream_id) as stream, w.url, w.state,
        ${isoText(failingSince())} as "failingSince", w.tenant, (select l.error from (${latestFailure(db)}) l) as error
      from (
        select w.*, i.place, row_number() over (partition by w.tenant order by i.place) as turn
        from json_array_elements_text(${ids}) with ordinality as i (id, place)
        cross join lateral (select * from ${db.tables.webhooks} w where w.id = i.id offset 0) w
        order by turn, i.place limit ${maxNamed}::integer) w order by w.turn, w.place) f)`
}

function nextSchedules(db: Db): SQL {
  return sql`(select coalesce(json_agg(n), '[]') from (
      select s.name, ${isoText(sql`s.next_at`)} as "nextAt",
        json_build_object('kind', s.target_kind, 'name', s.target) as target,
        s.target_kind = 'queue' and exists (select from ${db.tables.queues} q where q.name = s.target and q.is_job) as "isJob"
      from ${db.tables.schedules} s where not s.paused and s.next_at is not null
      order by greatest(s.next_at, s.retry_at) limit (select ${maxNamed}::integer)) n)`
}
