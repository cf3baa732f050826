/** From here on, copies and failovers are noticed. */
const identify = `
UPDATE "millrace"."installation"
  SET database_identity = "millrace"."database_identity"(), server_history = "millrace"."server_history"() WHERE true`

/** Their holders have stopped, and claims only find such leases through `webhook_leases`. */
const endLeases = `
UPDATE "millrace"."webhooks" SET lease_token = NULL, lease_until = NULL WHERE lease_token IS NOT NULL`

/**
 * Without a span, a webhook's events are listed as skipped. Format 1 didn't record where a webhook began, so this
 * takes the time it was created, unless there is a sign that it began earlier.
 */
const addSpans = `
INSERT INTO "millrace"."webhook_spans" (webhook_id, after, types)
  SELECT w.id, least(w."offset", "millrace"."offset_at"(w.stream_id, w.created_at),
      (SELECT min(d."offset") - 1 FROM "millrace"."deliveries" d WHERE d.webhook_id = w.id),
      (SELECT min(a."offset") - 1 FROM "millrace"."attempts" a WHERE a.webhook_id = w.id)), w.types
    FROM "millrace"."webhooks" w`

/**
 * The hash of an idempotent publish includes the tenant and leaves out the trace. With the hash of format 1, a retry would
 * be a conflict. Builds the same text as `contentHash` in streams/append-events.ts.
 */
const rehashPublishes = `
UPDATE "millrace"."publish_keys" k SET content_hash = coalesce((
    SELECT encode(sha256(convert_to('[' || string_agg(
        format('[%s,%s,%s,%s,null]', to_json(e.type), coalesce(to_json(e.key), 'null'), to_json(e.data::text),
          coalesce(h.headers, 'null')), ',' ORDER BY e."offset") || ']', 'UTF8')), 'hex')
      FROM "millrace"."events" e
      -- as text, because Postgres's JSON operators refuse some escapes that a header may contain
      CROSS JOIN LATERAL (
        SELECT CASE WHEN e.headers::text = '{}' THEN '{}' ELSE nullif(regexp_replace(e.headers::text,
          ',"traceparent":"[^"]*"|(?<=^[{])"traceparent":"[^"]*",?', ''), '{}') END AS headers) h
      WHERE e.stream_id = k.stream_id AND e."offset" = ANY (k.offsets)
      HAVING count(*) = cardinality(k.offsets)), k.content_hash)
  WHERE k.expires_at > now()`

/** Makes the rows of format 1 what the baseline expects. */
export const convertRows: readonly string[] = [identify, endLeases, addSpans, rehashPublishes]

/** Events that exist by now keep their `webhook-id` (W2). The column is newer than the baseline. */
export const keepMessageIds: string = `
UPDATE "millrace"."installation" SET format_1_through = "millrace"."highest_offset"() WHERE true`
