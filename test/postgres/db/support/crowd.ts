const addWebhooks = (tenants: string): string => `
  insert into millrace.tenants (name) select name from ${tenants} t (name);
  insert into millrace.webhooks
      (id, stream_id, tenant, url, ordering, format, signature, state, max_attempts, timeout_ms, "offset")
    select 'wh_' || name, millrace.ensure_stream('orders'), name, 'https://example.com', 'key', 'standard', 'v1',
      'active', 10, 1000, millrace.last_offset() from ${tenants} t (name);
  insert into millrace.webhook_secrets (id, webhook_id, sealed) select name, 'wh_' || name, 's' from ${tenants} t (name);`

/** The queues and the webhooks that `frequentStatements` uses. */
export const setUp = `
  insert into millrace.queues (name, concurrency, key_concurrency, key_rate_limit, retain_finished_ms) values
    ('plain', null, null, null, null), ('ordered', null, null, null, 3600000), ('limited', 100, 5, null, null),
    ('paced', null, null, 1, null), ('shared', null, null, null, null);
  insert into millrace.queues (name, key_concurrency, start_limit, start_period_ms, key_start_limit, key_start_period_ms)
    values ('quota', 5, 1000000, 3600000, 1, 3600000), ('used-up', null, 1, 3600000, null, null);
  insert into millrace.queues (name, is_job, has_failure_hook) values ('steps', true, true);
  insert into millrace.deployments (app, hash, versions, declarations, state) values ('hooks', 'hooks', '{}', '{"jobs": []}', 'replaced')
    on conflict do nothing;
  select millrace.declare_job(d.id, '{"name": "steps.onEnd", "maxAttempts": 10, "leaseMs": 30000, "limits": {}, "on": [],
    "backoff": {"baseMs": 1000, "maxMs": 1000, "factor": 2}}', null, now()) from millrace.deployments d where d.hash = 'hooks';
  update millrace.queues set end_hook_id = millrace.ensure_queue('steps.onEnd') where name = 'steps';
  update millrace.queues set target_url = 'https://example.com', target_secret = 's', target_timeout_ms = 1000
    where name = 'limited';
  ${addWebhooks(`unnest('{zulu,all}'::text[])`)}
  update millrace.webhooks set tenant = null, state = 'paused' where tenant = 'all'`

/** Adds `count` rows of every kind that `frequentStatements` has no reason to read, and as close to its rows as possible. */
export function crowd(count: number): string {
  const many = `generate_series(1, ${count}) n`
  const later = `now() + interval '1 day'`
  return `
    insert into millrace.messages (queue_id, state, key, type, due_at, lease_token, priority, attempts, max_attempts,
        lease_ms, backoff_base_ms, backoff_max_ms, backoff_factor, sent_at, data)
      select q.id, k.state, replace(k.key, '#', n::text), 'common', case when k.state not in ('ready', 'blocked') then ${later} end,
        case when k.state = 'leased' then gen_random_uuid() end, 0, 0, 10, 30000, 1000, 1000, 2, now(), '1'
      from (values ('plain', 'ready', null), ('ordered', 'leased', 'a#'), ('ordered', 'blocked', 'a1'),
          ('ordered', 'done', 'hot'), ('limited', 'ready', 'hot'), ('limited', 'delayed', 'hot'),
          ('quota', 'blocked', 'cold'), ('used-up', 'ready', null)) k (queue, state, key)
        join millrace.queues q on q.name = k.queue, ${many};
    insert into millrace.messages (queue_id, state, tenant, priority, attempts, max_attempts, lease_ms, backoff_base_ms,
        backoff_max_ms, backoff_factor, sent_at, data)
      select millrace.ensure_queue('shared'), 'ready', unnest(array['t0', 'other' || n]), 0, 0, 10, 30000, 1000, 1000, 2, now(), '1'
      from ${many};
    insert into millrace.dedupe_keys (queue_id, key, message_id, expires_at)
      select millrace.ensure_queue('plain'), n, n, ${later} from ${many};
    insert into millrace.runs (id, queue_id, state, ended_at, tenant, key, dedupe_key)
      select -n, millrace.ensure_queue('steps'), 'succeeded', now(), 'other', n, n from ${many};
    insert into millrace.run_events (run_id, stream_id, "offset") select -n, millrace.ensure_stream('large'), -n from ${many};
    insert into millrace.steps (run_id, name, kind, state, position, child_id, attempts, bytes, started_at, due_at)
      select -n, p, 'call', 'waiting', nullif(p, 0), -n, 0, 0, now(), now() from ${many}, generate_series(0, 1) p;
    insert into millrace.run_entries (run_id, kind, position, at, bytes, lease, number, attempt, type, data)
      select -n, 'output', 1, now(), 1, gen_random_uuid(), 1, 1, 'chunk', '1' from ${many};
    insert into millrace.fan_outs (run_id, name, job, message, concurrency, total, all_settled, bytes)
      select -n, 'all', 'steps', '{}', 1, 1, false, 0 from ${many};
    insert into millrace.fan_out_children (fan_out_id, index, child_id, state)
      select f.id, u.index, f.run_id * 10 - u.index, u.state
        from millrace.fan_outs f, unnest('{running,failed}'::text[]) with ordinality u (state, index);
    insert into millrace.dead_letters (id, queue_id, priority, attempts, max_attempts, lease_ms, backoff_base_ms,
        backoff_max_ms, backoff_factor, sent_at, data, died_at, reason)
      select -n, millrace.ensure_queue('steps'), 0, 1, 1, 1, 1, 1, 2, now(), '1', now(), 'no' from ${many};
    insert into millrace.resumptions (run_id, queue_id, tenant, key, dedupe_key)
      select -n, millrace.ensure_queue('steps'), 'other', n, n from ${many};
    insert into millrace.paces select millrace.ensure_queue('paced'), n, ${later} from ${many};
    insert into millrace.starts (subject, number, at, queue_id)
      select millrace.key_lock(q.id, ''), millrace.last_start(millrace.key_lock(q.id, '')) + n, now(), q.id
      from millrace.queues q, ${many} where q.start_limit is not null;
    insert into millrace.locks (name, fence, until) select n, n, ${later} from ${many};
    insert into millrace.schedules (name, target_kind, target, every_ms, catch_up, data, next_at)
      select n, 'queue', 'plain', 1000, 'last', '1', ${later} from ${many};
    insert into millrace.events (stream_id, "offset", tenant, type, data, published_at)
      select millrace.ensure_stream('orders'), nextval('millrace.event_offset'), 't' || n, 'a', '1', now() from ${many};
    ${addWebhooks(`(select 't' || n from ${many})`)}
    insert into millrace.publish_keys (stream_id, key, content_hash, expires_at)
      select millrace.ensure_stream('orders'), n, '', ${later} from ${many};
    update millrace.routed_streams set through = millrace.last_offset();
    update millrace.webhooks set due_at = ${later} where tenant <> 'zulu';
    insert into millrace.deliveries (webhook_id, "offset", unit, state, due_at)
      select 'wh_t' || n, n, 'k', 'retrying', ${later} from ${many}
      union all select 'wh_zulu', -n, 'k', 'dead', null from ${many};
    insert into millrace.sent_requests select 'wh_t' || n, true, now(), n, 1 from ${many};
    insert into millrace.skipped_events select 'wh_t' || n, n, 1 from ${many};
    insert into millrace.delivery_receipts (id, at, bin, first_offset, last_offset, version, count, webhook_id, entries)
      select n, now(), n, n, n, 1, 1, 'wh_t' || n, format('[[%s,200,1,0]]', n) from ${many};
    insert into millrace.successes (webhook_id, id, at, count, entries) select 'wh_t' || n, n, now(), 1, '[]' from ${many};`
}

/** Deletes everything that `setUp` and `crowd` have added. */
export const clear =
  'messages runs run_events run_entries steps fan_outs fan_out_children resumptions dead_letters dedupe_keys paces starts queue_turns queues locks schedules events publish_keys successes delivery_receipts webhooks tenants'
    .split(' ')
    .map((table) => `delete from millrace.${table};`)
    .join('')
