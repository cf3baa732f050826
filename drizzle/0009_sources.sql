-- Compatible with processes that know 0000_baseline.
CREATE TABLE "millrace"."source_rejections" (
	"source" text NOT NULL,
	"reason" text NOT NULL,
	"detail" text NOT NULL,
	"count" bigint NOT NULL,
	"last_at" timestamp with time zone NOT NULL,
	CONSTRAINT "source_rejections_source_reason_pk" PRIMARY KEY("source","reason")
);
--> statement-breakpoint
CREATE TABLE "millrace"."sources" (
	"name" text PRIMARY KEY NOT NULL,
	"provider" text NOT NULL,
	"stream" text NOT NULL,
	"tenant" text,
	"hmac" json,
	"endpoint_id" text,
	"sealed" text,
	"version" uuid DEFAULT gen_random_uuid() NOT NULL
);
--> statement-breakpoint
ALTER TABLE "millrace"."source_rejections" ADD CONSTRAINT "source_rejections_source_sources_name_fk" FOREIGN KEY ("source") REFERENCES "millrace"."sources"("name") ON DELETE cascade ON UPDATE no action;
--> statement-breakpoint
CREATE INDEX "sources_order" ON "millrace"."sources" USING btree ("name" collate "C");
--> statement-breakpoint
CREATE INDEX "sources_tenant" ON "millrace"."sources" USING btree ("tenant") WHERE "millrace"."sources"."tenant" is not null;
--> statement-breakpoint
-- From drizzle/functions/append_received.sql
-- Appends the events of a source, except those whose ids it has seen (I2). The arrays are parallel, and no id is in
-- them twice. Returns the number of the stream. If the source no longer has p_version, it stores nothing and returns
-- null. Without a version, that isn't checked.
--
-- The ids are idempotency keys of the stream, so they expire, move and are erased like those. They contain a line
-- break, which no Idempotency-Key header can. It runs with its owner's privileges, like append.
CREATE OR REPLACE FUNCTION "millrace"."append_received"(
  p_source text,
  p_version uuid,
  p_stream text,
  p_tenant text,
  p_ids text[],
  p_types text[],
  p_data text[],
  p_headers text[]
) RETURNS integer
LANGUAGE plpgsql VOLATILE SECURITY DEFINER SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET plan_cache_mode = force_generic_plan SET jit = off AS $$
DECLARE
  v_prefix CONSTANT text := p_source || chr(10);
  v_stream_id integer;
  v_new text[];
  v_offsets bigint[];
BEGIN
  IF p_version IS NOT NULL THEN
    PERFORM FROM "millrace"."sources" s WHERE s.name = p_source AND s.version = p_version;
    IF NOT FOUND THEN
      RETURN NULL;
    END IF;
  END IF;
  v_stream_id := "millrace"."ensure_stream"(p_stream);
  -- This waits for concurrent calls with the same ids: sorted, so that they can't deadlock, and before append takes its
  -- lock, so that readers aren't held back. Eight days, because providers retry for up to seven.
  WITH inserted AS (
    INSERT INTO "millrace"."publish_keys" AS k (stream_id, key, content_hash, tenant, expires_at)
      SELECT v_stream_id, v_prefix || i, '', p_tenant, now() + interval '192 hours'
        FROM unnest(p_ids) AS i ORDER BY i COLLATE "C"
      ON CONFLICT (stream_id, key) DO NOTHING
      RETURNING k.key
  )
  SELECT array_agg(i.key) INTO v_new FROM inserted i;
  IF v_new IS NULL THEN
    RETURN v_stream_id;
  END IF;
  IF cardinality(v_new) < cardinality(p_ids) THEN
    SELECT array_agg(e.id), array_agg(e.type), array_agg(e.data), array_agg(e.headers)
      INTO p_ids, p_types, p_data, p_headers
      FROM unnest(p_ids, p_types, p_data, p_headers) AS e (id, type, data, headers)
      WHERE v_prefix || e.id = ANY (v_new);
  END IF;
  v_offsets := ("millrace"."append"(p_stream, p_types, NULL, p_data, p_headers, NULL, NULL,
    array_fill(p_tenant, ARRAY[cardinality(p_ids)]))).o_offsets;
  -- Moves and erasures find a tenant's keys by their offsets.
  IF p_tenant IS NOT NULL THEN
    FOR n IN 1..cardinality(p_ids) LOOP
      UPDATE "millrace"."publish_keys" k SET offsets = ARRAY[v_offsets[n]]
        WHERE k.stream_id = v_stream_id AND k.key = v_prefix || p_ids[n];
    END LOOP;
  END IF;
  RETURN v_stream_id;
END
$$;

REVOKE ALL ON FUNCTION "millrace"."append_received"(text, uuid, text, text, text[], text[], text[], text[]) FROM PUBLIC;
--> statement-breakpoint
-- From drizzle/functions/begin_erasure.sql
-- Starts to erase a tenant, or finds that this has already started. From now on, nothing is sent to its webhooks,
-- its keys and sources are deleted, and it can't get new ones until it is erased. Events that are published after this stay.
-- Returns the webhooks that are currently being delivered to, at most 100.
CREATE OR REPLACE FUNCTION "millrace"."begin_erasure"(p_tenant text, p_left boolean DEFAULT false) RETURNS text[]
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
  IF p_left AND EXISTS (SELECT FROM "millrace"."placements" p WHERE p.tenant = p_tenant AND NOT p.away) THEN
    RAISE EXCEPTION 'the tenant has not left this database' USING ERRCODE = 'MR005';
  END IF;
  INSERT INTO "millrace"."tenants" (name) VALUES (p_tenant) ON CONFLICT DO NOTHING;
  UPDATE "millrace"."tenants" t
    SET erasing_since = clock_timestamp(), erase_through = "millrace"."last_offset"(), notices_through = 0
    WHERE t.name = p_tenant AND t.erasing_since IS NULL;
  UPDATE "millrace"."webhooks" w SET suspended = true WHERE w.tenant = p_tenant AND NOT w.suspended;
  -- if it has moved to another database, only delete what is left here, because its keys and sources are still in use
  DELETE FROM "millrace"."sources" s WHERE s.tenant = p_tenant AND NOT p_left;
  DELETE FROM "millrace"."api_keys" k WHERE k.tenant = p_tenant AND NOT p_left;
  IF FOUND THEN
    PERFORM pg_notify(btrim('"millrace"', '"') || '.wake', 'k');
  END IF;
  PERFORM "millrace"."wake_webhook"(w.id) FROM "millrace"."webhooks" w
    WHERE w.tenant = p_tenant AND w.lease_until > clock_timestamp();
  -- if the caller doesn't finish, housekeeping continues within a minute
  PERFORM "millrace"."wake_stream"(s.id) FROM "millrace"."streams" s WHERE s.name = 'millrace.webhooks';
  RETURN ARRAY(
    SELECT w.id FROM "millrace"."webhooks" w
      WHERE w.tenant = p_tenant AND w.lease_until > clock_timestamp() LIMIT 100);
END
$$;
--> statement-breakpoint
-- From drizzle/functions/describe_webhooks.sql
-- Returns everything that is needed to deliver to some webhooks, as a JSON object that has a list for each field: Postgres
-- writes that in a third of the time that a list of objects takes. The three arrays are parallel: p_offsets has the offset
-- to continue after (null: the webhook's own), and p_heads has the offset of its last event, if known. Secrets are in lists of
-- their own, with the position of their webhook. Deliveries in trouble are only looked up for webhooks that have any.
CREATE OR REPLACE FUNCTION "millrace"."describe_webhooks"(p_ids text[], p_offsets bigint[], p_heads bigint[])
RETURNS text
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET enable_bitmapscan = off SET enable_hashjoin = off SET enable_mergejoin = off
SET plan_cache_mode = force_generic_plan SET jit = off AS $$
BEGIN
  RETURN (
    SELECT json_build_object(
        'id', array_agg(t.id), 'streamId', array_agg(t.stream_id), 'stream', array_agg(t.stream),
        'tenant', array_agg(t.tenant), 'url', array_agg(t.url), 'types', array_agg(to_json(t.types)),
        'filter', array_agg(t.filter), 'ordering', array_agg(t.ordering), 'format', array_agg(t.format),
        'agent', array_agg(t.agent), 'maxAttempts', array_agg(t.max_attempts), 'signature', array_agg(t.signature),
        'scheduleMs', array_agg(to_json(t.schedule_ms)), 'jitterPercent', array_agg(t.jitter_percent),
        'timeoutMs', array_agg(t.timeout_ms), 'rateLimit', array_agg(t.rate_limit), 'headers', array_agg(t.headers),
        'eventHeaders', array_agg(t.event_headers), 'headerPrefix', array_agg(t.header_prefix),
        'offset', array_agg(t.from_offset), 'head', array_agg(t.head), 'saturated', array_agg(t.saturated),
        'settled', array_agg(t.settled), 'dueInMs', array_agg(t.due_in_ms), 'expiresInMs', array_agg(t.expires_in_ms),
        'format1Through', (SELECT i.format_1_through FROM "millrace"."installation" i WHERE i.singleton = 1),
        'version', array_agg(t.lease_version), 'trouble', array_agg(t.trouble), 'secrets', (
          SELECT json_build_object('of', array_agg(k.position - 1), 'id', array_agg(k.id), 'sealed', array_agg(k.sealed),
              'expiresInMs', array_agg(ceil(extract(epoch FROM k.expires_at - now()) * 1000)))
            FROM (
              SELECT c.position, k.* FROM unnest(p_ids) WITH ORDINALITY AS c (id, position)
                CROSS JOIN LATERAL (
                  SELECT k.id, k.sealed, k.expires_at, k.created_at FROM "millrace"."webhook_secrets" k
                    WHERE k.webhook_id = c.id AND (k.expires_at IS NULL OR k.expires_at > now()) OFFSET 0) k
                ORDER BY c.position, k.expires_at DESC NULLS FIRST, k.created_at DESC
            ) k))::text
      FROM (
        SELECT w.*, s.name AS stream, coalesce(c."offset", w."offset") AS from_offset, c.head,
            ceil(extract(epoch FROM w.due_at - now()) * 1000) AS due_in_ms,
            ceil(extract(epoch FROM w.expires_at - now()) * 1000) AS expires_in_ms,
            CASE WHEN w.format = 'mcp' THEN json_build_object('event', w.subscription ->> 'event',
              'lost', coalesce(w.lost_through > w."offset", false), 'numbers', CASE WHEN w.tenant IS NOT NULL THEN (
                SELECT left("millrace"."tenant_secret"(i.id, w.tenant), 24) FROM "millrace"."installation" i) END) END AS agent,
            CASE WHEN (SELECT d."offset" FROM "millrace"."deliveries" d WHERE d.webhook_id = w.id LIMIT 1) IS NOT NULL
              THEN json_build_object(
                'units', (SELECT json_agg(DISTINCT d.unit) FROM "millrace"."deliveries" d
                  WHERE d.webhook_id = w.id AND d.state <> 'dead' AND d.unit IS NOT NULL),
                'recorded', (SELECT json_agg(d."offset") FROM "millrace"."deliveries" d
                  WHERE d.webhook_id = w.id AND d."offset" > w."offset"),
                'unorderedRetries', (SELECT count(*) FROM (
                  SELECT FROM "millrace"."deliveries" d
                    WHERE d.webhook_id = w.id AND d.state = 'retrying' AND d.unit IS NULL LIMIT 1000) t)) END AS trouble
          FROM unnest(p_ids, p_offsets, p_heads) WITH ORDINALITY AS c (id, "offset", head, position)
          -- OFFSET 0 makes Postgres use the index for each webhook, even if it misjudges the size of the table
          CROSS JOIN LATERAL (SELECT * FROM "millrace"."webhooks" w WHERE w.id = c.id OFFSET 0) w
          CROSS JOIN LATERAL (SELECT s.name FROM "millrace"."streams" s WHERE s.id = w.stream_id OFFSET 0) s
          ORDER BY c.position
      ) t
  );
END
$$;
--> statement-breakpoint
-- From drizzle/functions/put_source.sql
-- Creates or replaces a source. A stream that it has to create keeps 30 days, and what is unread. Without p_sealed, the
-- source is declared in code. The two kinds never replace each other: then it returns false.
CREATE OR REPLACE FUNCTION "millrace"."put_source"(p_source json, p_sealed text) RETURNS boolean
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  v_put boolean;
BEGIN
  IF p_sealed IS NOT NULL AND p_source ->> 'tenant' IS NOT NULL THEN
    PERFORM "millrace"."hold_tenant"(p_source ->> 'tenant', true);
  END IF;
  INSERT INTO "millrace"."sources" AS s (name, provider, stream, tenant, hmac, endpoint_id, sealed)
    SELECT n.*, p_sealed FROM json_to_record(p_source)
      AS n (name text, provider text, stream text, tenant text, hmac json, "endpointId" text)
    ON CONFLICT (name) DO UPDATE
      SET provider = excluded.provider, stream = excluded.stream, tenant = excluded.tenant, hmac = excluded.hmac,
        endpoint_id = excluded.endpoint_id, sealed = excluded.sealed, version = excluded.version
      WHERE (s.sealed IS NULL) = (p_sealed IS NULL);
  v_put := FOUND;
  -- an app uses its declaration in any case
  INSERT INTO "millrace"."streams" (name, retain_age_ms, keep_unread)
    SELECT p_source ->> 'stream', 2592000000, true
      WHERE (v_put OR p_sealed IS NULL)
        AND NOT EXISTS (SELECT FROM "millrace"."streams" s WHERE s.name = p_source ->> 'stream')
    ON CONFLICT (name) DO NOTHING;
  RETURN v_put;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/receive.sql
-- Stores the events of a source in one round trip: see append_received. It commits and notifies in the same steps as
-- publish, which explains them.
CREATE OR REPLACE PROCEDURE "millrace"."receive"(
  p_source text,
  p_version uuid,
  p_stream text,
  p_tenant text,
  p_ids text[],
  p_types text[],
  p_data text[],
  p_headers text[],
  INOUT o_stream_id integer DEFAULT NULL
)
LANGUAGE plpgsql AS $$
BEGIN
  IF pg_catalog.current_setting('transaction_isolation') OPERATOR(pg_catalog.<>) 'read committed' THEN
    COMMIT;
    SET TRANSACTION ISOLATION LEVEL READ COMMITTED;
  END IF;
  IF "millrace"."announce_wake"('stream', p_stream) THEN
    PERFORM pg_catalog.set_config('synchronous_commit', 'off', true);
    COMMIT AND CHAIN;
  END IF;
  IF pg_catalog.current_setting('synchronous_commit') OPERATOR(pg_catalog.=) 'off' THEN
    SET LOCAL synchronous_commit = on;
  END IF;
  o_stream_id := "millrace"."append_received"(p_source, p_version, p_stream, p_tenant, p_ids, p_types, p_data, p_headers);
  COMMIT AND CHAIN;
  IF o_stream_id IS NOT NULL THEN
    PERFORM pg_catalog.set_config('synchronous_commit', 'off', true);
    PERFORM "millrace"."wake_stream"(o_stream_id);
  END IF;
END
$$;
