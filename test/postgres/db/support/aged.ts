/** Half of the 80 webhooks fail, in turns. */
const failing = `'wh_t' || (n % 40)`

/**
 * What a year leaves behind with the default retention, with about `count` rows in each large table: all events and dead
 * letters, 30 days of attempts, and 7 days of runs. The stream `monthly` keeps 30 days, and the queue `kept` a week.
 *
 * @param now when the year ends, in SQL
 */
export function ageByAYear(count: number, now = 'now()'): string {
  const many = `generate_series(1, ${count}) n`
  const over = (days: number): string =>
    `${now} - (${count} - n)::float8 / ${count} * interval '${days} days' + interval '1 hour'`
  const message = `priority, attempts, max_attempts, lease_ms, backoff_base_ms, backoff_max_ms, backoff_factor, data`
  const usual = `0, 1, 10, 30000, 1000, 1000, 2, '1'`
  return `
    insert into millrace.streams (name, retain_age_ms) values ('orders', null), ('monthly', 2592000000);
    insert into millrace.queues (name, is_job, retain_finished_ms) values ('sync', true, null), ('kept', false, 604800000);
    insert into millrace.jobs (queue_id, deployment_id, declaration) values (millrace.ensure_queue('sync'), 1, '{}');
    insert into millrace.events (stream_id, "offset", tenant, type, data, published_at)
      select s.id, nextval('millrace.event_offset'), 't' || n % 80, 'a', '1', ${over(365)} - interval '2 hours'
      from (select millrace.ensure_stream('orders') as id offset 0) s, ${many};
    with published as (
      insert into millrace.events (stream_id, "offset", type, data, published_at)
        select s.id, nextval('millrace.event_offset'), 'a', '1', ${over(29)} - interval '2 hours'
        from (select millrace.ensure_stream('monthly') as id offset 0) s, ${many} returning stream_id, published_at, "offset")
    insert into millrace.horizon_marks (stream_id, at, horizon) table published;
    insert into millrace.tenants (name) select 't' || n from generate_series(0, 79) n;
    insert into millrace.webhooks
        (id, stream_id, tenant, url, ordering, format, signature, state, max_attempts, timeout_ms, "offset")
      select 'wh_' || name, millrace.ensure_stream('orders'), name, 'https://example.com', 'key', 'standard', 'v1',
        'active', 10, 1000, millrace.last_offset() from millrace.tenants;
    insert into millrace.deliveries (webhook_id, "offset", state, updated_at) select ${failing}, n, 'dead', ${over(365)} from ${many};
    insert into millrace.attempts (webhook_id, "offset", attempt, at, duration_ms, outcome)
      select ${failing}, n, 1, ${over(30)}, 1, 'retry' from ${many};
    insert into millrace.successes (webhook_id, id, at, count, entries) select 'wh_t' || n % 80, n, ${over(7)}, 1, '[]' from ${many};
    insert into millrace.delivery_receipts (id, at, bin, first_offset, last_offset, version, count, webhook_id, entries)
      select e."offset", e.published_at, e."offset", e."offset", e."offset", 1, 1, 'wh_' || e.tenant, format('[[%s,200,1,0]]', e."offset")
      from millrace.events e where e.tenant is not null;
    insert into millrace.sent_requests select ${failing}, n % 2 = 0, ${over(7)}, n, 1 from ${many};
    insert into millrace.delivery_counts select ${over(2)}, n, 1 from ${many};
    insert into millrace.publish_keys (stream_id, key, content_hash, expires_at)
      select 1, n, '', ${over(1)} + interval '24 hours' from ${many};
    insert into millrace.runs (id, queue_id, state, started_at, ended_at)
      select -n, q.id, case when n % 20 = 0 then 'failed' else 'succeeded' end, ${over(7)}, ${over(7)}
      from millrace.queues q, ${many} where q.name = 'sync';
    insert into millrace.dead_letters (id, queue_id, ${message}, sent_at, died_at, reason)
      select -n, q.id, ${usual}, ${over(365)}, ${over(365)}, 'no' from millrace.queues q, ${many} where q.name = 'kept';
    insert into millrace.messages (queue_id, state, ${message}, sent_at, due_at)
      select q.id, 'done', ${usual}, ${over(7)}, ${over(7)} + interval '7 days' from millrace.queues q, ${many} where q.name = 'kept';
    insert into millrace.dedupe_keys (queue_id, key, message_id, expires_at) select 1, n, n, ${over(1)} + interval '24 hours' from ${many};
    insert into millrace.locks (name, fence, until) select n, nextval('millrace.lock_fence'), ${over(1)} from ${many};
    insert into millrace.schedules (name, target_kind, target, every_ms, catch_up, data, next_at)
      select n, 'queue', 'sync', 86400000, 'last', '1', ${over(1)} + interval '24 hours' from ${many};`
}

/** A few rows of each kind that are due, as one minute leaves them. */
export const ageByAMinute = `
  insert into millrace.attempts (webhook_id, "offset", attempt, at, duration_ms, outcome)
    select 'wh_t1', n, 1, now() - interval '31 days', 1, 'retry' from generate_series(1, 5) n;
  insert into millrace.successes (webhook_id, id, at, count, entries) values ('wh_t1', 0, now() - interval '8 days', 1, '[]');
  insert into millrace.sent_requests values ('wh_t1', true, now() - interval '8 days', 1, 1);
  insert into millrace.delivery_counts values (now() - interval '3 days', 1, 1);
  insert into millrace.publish_keys (stream_id, key, content_hash, expires_at) values (1, 'old', '', now());
  insert into millrace.locks (name, fence, until) values ('old', 1, now() - interval '2 days');
  insert into millrace.runs (id, queue_id, state, ended_at) values (0, millrace.ensure_queue('sync'), 'failed', now() - interval '31 days');
  insert into millrace.horizon_marks select stream_id, clock_timestamp() - interval '31 days', "offset" from millrace.events
    where stream_id = (select millrace.ensure_stream('monthly')) order by "offset" limit 1;
  update millrace.schedules set next_at = now() - interval '1 second' where name = '1';`

/** Deletes what `ageByAYear` has added. The statistics of the columns stay. */
export const forgetTheYear = `
  truncate ${'events horizon_marks tenants webhooks successes delivery_receipts delivery_counts publish_keys runs dead_letters messages dedupe_keys locks schedules jobs queues'
    .split(' ')
    .map((table) => `millrace.${table}`)
    .join()} cascade;
  delete from millrace.streams where name in ('orders', 'monthly');`
