/** Something that Millrace still has to do. */
export interface OpenWork {
  /** Such as `ready message 7 of emails`. */
  what: string
  /** Nobody has taken it, and nothing holds it back: no time, lease, limit or earlier work of its key. */
  isDue: boolean
}

/** Sends one statement, and returns its rows. */
export type Query = (text: string, values: unknown[]) => Promise<object[]>

const heldMessages = `select from millrace.messages o where o.queue_id = m.queue_id and o.state = 'leased' and o.due_at > now()`

/** Whether a limit that the job of `m` shares has no room for it. */
const sharedLimitIsFull = `exists (
  select from millrace.job_limits l, lateral (select case when l.per_key then m.key else '' end) k (key)
    where l.queue_id = q.id and case
      when l.option ilike '%concurrency' then l.amount <= (
        select count(*) from millrace.messages o join millrace.job_limits j on j.queue_id = o.queue_id and j.limit_id = l.limit_id
          where o.state = 'leased' and o.due_at > now() and k.key in ('', o.key))
      when l.option ilike '%startLimit' then m.started is null and l.amount <= (
        select count(*) from millrace.starts s
          where s.subject = hashtextextended('"millrace"' || l.limit_id || ':' || k.key, 0) and s.at > now() - l.per_ms * interval '1 ms')
      else exists (select from millrace.paces p where p.queue_id = l.limit_id and p.key = millrace.limit_key(l.limit_id, k.key) and p.next_at > now()) end)`

const messages = `
  select format('%s message %s of %s', m.state, m.id, q.name),
    (m.state in ('ready', 'blocked') or m.due_at <= now() or (m.state = 'delayed' and exists (
      select from millrace.runs r join millrace.steps s on s.run_id = r.id
        where r.id = m.id and r.parked and s.position is null and s.due_at <= now())))
    and (select count(*) from (${heldMessages}) h) < coalesce(q.concurrency, 2 ^ 31)
    and (select count(*) from (${heldMessages} and o.key = m.key) h) < coalesce(q.key_concurrency, 1)
    and (coalesce(q.key_concurrency, 1) > 1 or q.key_order is false or not exists (
      select from millrace.messages o where o.queue_id = m.queue_id and o.key = m.key and o.id < m.id and o.state <> 'done'))
    and not exists (
      select from millrace.paces p where p.queue_id = q.id and p.next_at > now()
        and (p.key = '' and q.rate_limit is not null or p.key = m.key and q.key_rate_limit is not null))
    and not ${sharedLimitIsFull}
    and (m.started or not exists (
      select from (values ('', q.start_limit, q.start_period_ms), (m.key, q.key_start_limit, q.key_start_period_ms)) l (key, starts, ms)
        where l.starts <= (
          select count(*) from millrace.starts s
            where s.subject = hashtextextended('"millrace"' || q.id || ':' || l.key, 0) and s.at > now() - l.ms * interval '1 ms')))
  from millrace.messages m join millrace.queues q on q.id = m.queue_id
  where m.state <> 'done' and not q.paused and (q.is_job or q.target_url is not null or q.name = any ($1))`

const unroutedEvents = `
  select format('event %s for job %s', min(e."offset"), q.name), true
  from millrace.job_triggers t join millrace.queues q on q.id = t.queue_id
    join millrace.events e on e.stream_id = t.stream_id and e."offset" > t."offset"
  where t.retired_at is null group by t.stream_id, q.name`

const activeWebhooks = `
  select *, (greatest(lease_until, slowed_until) > now()) is not true as is_free from millrace.webhooks
  where state = 'active' and not suspended`

const undeliveredEvents = `
  select format('event %s for webhook %s', min(e."offset"), w.id), w.is_free and not w.saturated
  from (${activeWebhooks}) w
    join millrace.events e on e.stream_id = w.stream_id and e."offset" > w."offset" and (w.tenant is null or e.tenant = w.tenant)
  group by w.id, w.is_free, w.saturated`

const storedDeliveries = `
  select format('%s delivery of event %s to webhook %s after %s attempts', d.state, d."offset", w.id, d.attempts),
    w.is_free and (d.state = 'blocked' or d.due_at <= now()) and not exists (
      select from millrace.deliveries o
        where o.webhook_id = w.id and o.unit = d.unit and o.state <> 'dead' and o."offset" <> d."offset"
          and (o."offset" < d."offset" or o.state = 'retrying'))
  from (${activeWebhooks}) w join millrace.deliveries d on d.webhook_id = w.id
  where d.state <> 'dead'`

const schedules = `
  select format('schedule %s at %s', name, next_at), greatest(next_at, retry_at) <= now()
  from millrace.schedules where not paused and next_at < now() + interval '1 minute'`

/**
 * Lists what isn't finished or paused, with one snapshot. It takes no locks, wakes nobody, and calls none of Millrace's
 * functions, so it can neither repair a lost wake nor share a mistake with them. A schedule counts from a minute before its
 * time.
 *
 * @param workedQueues those that have workers, though they are no job and have no target
 */
export async function findOpenWork(query: Query, workedQueues: readonly string[] = []): Promise<OpenWork[]> {
  const all = [messages, unroutedEvents, undeliveredEvents, storedDeliveries, schedules].join(' union all ')
  const text = `select what, is_due is true as "isDue" from (${all}) work (what, is_due) order by what`
  return (await query(text, [workedQueues])) as OpenWork[]
}
