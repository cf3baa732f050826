// A stream with a retention, beside readers that have stopped.

const pausedWebhooks = (tenant: string, types: string): string => `
  insert into millrace.webhooks (id, stream_id, tenant, types, url, ordering, format, signature, state, max_attempts, timeout_ms, "offset")
    select 'wh_' || lpad(n::text, 20, '0'), s.id, ${tenant}, ${types}, 'https://example.com/', 'key', 'standard', 'v1', 'paused', 1, 1000, 0
    from millrace.streams s, generate_series(1, 300) n where s.name = 'orders'`

/** Creates the stream `orders`, whose events expire at once, also unread ones. */
export const expiringStream: string = `insert into millrace.streams (name, retain_count, drops_unread) values ('orders', 0, true)`

/** Statements that each add 300 readers, and how many events these miss together of {@link thousandEvents}. */
export const stoppedReaders: Record<string, { add: string; missed: number }> = {
  'paused webhooks of tenants': { add: pausedWebhooks(`'t' || n`, 'null'), missed: 1_000 },
  'abandoned consumers': {
    add: `insert into millrace.offsets (stream_id, consumer, "offset")
      select s.id, 'c' || n, 0 from millrace.streams s, generate_series(1, 300) n where s.name = 'orders'`,
    missed: 300_000,
  },
  'paused webhooks for a rare type': { add: pausedWebhooks('null', `'{order.rare}'`), missed: 3_000 },
}

/** Stores 1,000 events of 300 tenants. Ten have the rare type. Its parameter is their data. */
export const thousandEvents: string = `insert into millrace.events (stream_id, "offset", type, tenant, data, published_at)
  select s.id, nextval('millrace.event_offset'), case when n % 100 = 0 then 'order.rare' else 'order.made' end, 't' || n % 300 + 1,
    $1::json, now()
  from millrace.streams s, generate_series(1, 1000) n where s.name = 'orders'`
