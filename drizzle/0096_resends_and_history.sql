-- Compatible with processes that know 0080_log_answers.
CREATE TABLE "millrace"."saved_deliveries" (
	"webhook_id" text NOT NULL,
	"offset" bigint NOT NULL,
	"delivery" json,
	"is_owed" boolean NOT NULL,
	CONSTRAINT "saved_deliveries_webhook_id_offset_pk" PRIMARY KEY("webhook_id","offset")
);
--> statement-breakpoint
CREATE TABLE "millrace"."webhook_changes" (
	"offset" bigint PRIMARY KEY NOT NULL,
	"webhook_id" text NOT NULL,
	"tenant" text,
	"old_url" text,
	"new_url" text
);
--> statement-breakpoint
ALTER TABLE "millrace"."tenants" ADD COLUMN "max_webhooks" integer;
--> statement-breakpoint
ALTER TABLE "millrace"."webhooks" ADD COLUMN "resend" jsonb;
--> statement-breakpoint
ALTER TABLE "millrace"."saved_deliveries" ADD CONSTRAINT "saved_deliveries_webhook_id_webhooks_id_fk" FOREIGN KEY ("webhook_id") REFERENCES "millrace"."webhooks"("id") ON DELETE cascade ON UPDATE no action;
--> statement-breakpoint
CREATE INDEX "webhook_changes_tenant" ON "millrace"."webhook_changes" USING btree ("tenant") WHERE "millrace"."webhook_changes"."tenant" is not null;
--> statement-breakpoint
CREATE INDEX "webhook_changes_webhook" ON "millrace"."webhook_changes" USING btree ("webhook_id","offset") WHERE "millrace"."webhook_changes"."tenant" is null;
--> statement-breakpoint
-- From drizzle/functions/jobs/append_alerts.sql
-- Publishes events on millrace.jobs. The key of each is the job or the reader that it is about.
CREATE OR REPLACE FUNCTION "millrace"."append_alerts"(p_types text[], p_data json[]) RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_hashjoin = off SET enable_mergejoin = off SET enable_nestloop = on AS $$
DECLARE
  v_stream_id integer;
BEGIN
  IF coalesce(cardinality(p_types), 0) = 0 THEN
    RETURN;
  END IF;
  SELECT a.o_stream_id INTO v_stream_id
    FROM "millrace"."append"('millrace.jobs', p_types, ARRAY(SELECT d ->> 'job' FROM unnest(p_data) AS d),
      p_data::text[], array_fill(NULL::text, ARRAY[cardinality(p_types)]), NULL, NULL) a;
  -- here, because the first webhook or job on the stream may have created it. An owner has chosen "forever"
  UPDATE "millrace"."streams" s SET retain_age_ms = 2592000000
    WHERE s.id = (SELECT o.id FROM "millrace"."streams" o WHERE o.id = v_stream_id AND o.retain_age_ms IS NULL
      AND o.retention_owners -> 'ageMs' IS NULL FOR NO KEY UPDATE SKIP LOCKED);
  PERFORM "millrace"."wake_stream"(v_stream_id);
END
$$;
--> statement-breakpoint
-- From drizzle/functions/jobs/retire_streams.sql
-- Notes since when no app declares a stream or an event type that one has declared before. Only stuck_work reads that: they
-- go on working. A displaced deployment counts, because it may be a quiet service. A stream that is declared without
-- event types may have any.
CREATE OR REPLACE FUNCTION "millrace"."retire_streams"() RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off AS $$
BEGIN
  WITH declared AS MATERIALIZED (
    SELECT s ->> 'name' AS stream, t.type #>> '{}' AS type, bool_or(d.state <> 'replaced') AS is_live
      FROM "millrace"."deployments" d CROSS JOIN jsonb_array_elements(d.declarations -> 'streams') s
      LEFT JOIN jsonb_path_query(s, '$.eventTypes[*].type') AS t (type) ON true GROUP BY 1, 2
  ), streams AS (
    UPDATE "millrace"."streams" s SET retired_at = CASE WHEN NOT d.is_live THEN clock_timestamp() END
      FROM (SELECT d.stream, bool_or(d.is_live) AS is_live FROM declared d GROUP BY 1) d
      WHERE s.name = d.stream AND (s.retired_at IS NULL) <> d.is_live
        -- Millrace goes on publishing on its own streams
        AND (d.is_live OR NOT starts_with(s.name, 'millrace.'))
  )
  UPDATE "millrace"."event_types" t SET retired_at = CASE WHEN NOT d.is_live THEN clock_timestamp() END
    FROM (
      SELECT d.stream, d.type, d.is_live OR bool_or(d.is_live AND d.type IS NULL) OVER (PARTITION BY d.stream) AS is_live FROM declared d
    ) d JOIN "millrace"."streams" s ON s.name = d.stream
    WHERE (t.stream_id, t.type) = (s.id, d.type) AND (t.retired_at IS NULL) <> d.is_live;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/webhooks/audit_webhooks_2.sql
-- Publishes the same change of some webhooks on millrace.audit, after the caller has written their rows. p_ids and the next two arrays
-- are parallel. They are passed in, because a deleted webhook has no row. An update without fields has changed nothing.
--
-- p_old_url is the URL before an update. Like the new one, it stays out of the event (W21).
CREATE OR REPLACE FUNCTION "millrace"."audit_webhooks_2"(
  p_type text,
  p_by json,
  p_fields text[],
  p_ids text[],
  p_stream_ids integer[],
  p_tenants text[],
  p_old_url text
) RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_incremental_sort = off AS $$
DECLARE
  -- as many as 0.8.0 shows of a history. Older ones go to `webhook_changes`
  v_kept CONSTANT integer := 50;
  v_count CONSTANT integer := coalesce(cardinality(p_ids), 0);
  -- a role whose grants were written by hand may lack these
  v_may_note CONSTANT boolean := has_table_privilege('"millrace"."webhook_changes"', 'INSERT')
    AND has_table_privilege('"millrace"."events"', 'SELECT');
  v_added record;
BEGIN
  IF v_count = 0 OR p_by IS NULL OR (p_type = 'webhook.updated' AND p_fields = '{}') THEN
    RETURN;
  END IF;
  -- A role with grants of its own could always change webhooks without publishing, and has to keep working.
  IF NOT (has_function_privilege('"millrace"."append"'::regproc::oid, 'EXECUTE')
      AND has_function_privilege('"millrace"."wake_stream"(integer)', 'EXECUTE')
      AND has_table_privilege('"millrace"."streams"', 'SELECT')
      AND has_table_privilege('"millrace"."webhooks"', 'SELECT') AND has_table_privilege('"millrace"."webhooks"', 'UPDATE')) THEN
    RAISE WARNING 'the role % may not publish on millrace.audit, so this change of a webhook is not recorded', current_user
      USING HINT = 'Run `millrace grants --check`.';
    RETURN;
  END IF;
  v_added := "millrace"."append"('millrace.audit', array_fill(p_type, ARRAY[v_count]), p_ids,
    ARRAY(
      SELECT row_to_json(d)::text FROM (
        SELECT c.id AS "webhookId", (SELECT s.name FROM "millrace"."streams" s WHERE s.id = c.stream_id) AS stream,
            p_fields AS fields, p_by AS "by", CASE WHEN p_fields && '{state,suspended}' THEN (
              SELECT CASE WHEN w.suspended AND p_fields = '{suspended}' THEN 'suspended' ELSE w.state END
                FROM "millrace"."webhooks" w WHERE w.id = c.id) END AS state
          FROM unnest(p_ids, p_stream_ids) AS c (id, stream_id)) d),
    array_fill(NULL::text, ARRAY[v_count]), NULL, NULL, p_tenants);
  IF v_may_note AND (p_type = 'webhook.created' OR 'url' = ANY (p_fields)) THEN
    INSERT INTO "millrace"."webhook_changes" ("offset", webhook_id, tenant, old_url, new_url)
      SELECT c."offset", c.id, c.tenant, p_old_url, (SELECT w.url FROM "millrace"."webhooks" w WHERE w.id = c.id)
        FROM unnest(v_added.o_offsets, p_ids, p_tenants) AS c ("offset", id, tenant);
  END IF;
  FOR n IN 1 .. v_count LOOP
    CONTINUE WHEN p_tenants[n] IS NOT NULL;
    IF v_may_note THEN
      INSERT INTO "millrace"."webhook_changes" ("offset", webhook_id)
        SELECT e."offset", p_ids[n] FROM "millrace"."events" e
          WHERE e.stream_id = v_added.o_stream_id
            AND e."offset" = (SELECT w.audit_offsets[v_kept] FROM "millrace"."webhooks" w WHERE w.id = p_ids[n])
        ON CONFLICT DO NOTHING;
    END IF;
    UPDATE "millrace"."webhooks" w SET audit_offsets = (v_added.o_offsets[n] || w.audit_offsets)[:v_kept] WHERE w.id = p_ids[n];
  END LOOP;
  PERFORM "millrace"."wake_stream"(v_added.o_stream_id);
END
$$;
--> statement-breakpoint
-- From drizzle/functions/legacy/audit_webhooks.sql
-- audit_webhooks_2 for 0.8.0, which doesn't say what the URL was before.
CREATE OR REPLACE FUNCTION "millrace"."audit_webhooks"(
  p_type text,
  p_by json,
  p_fields text[],
  p_ids text[],
  p_stream_ids integer[],
  p_tenants text[]
) RETURNS void
LANGUAGE sql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
  SELECT "millrace"."audit_webhooks_2"(p_type, p_by, p_fields, p_ids, p_stream_ids, p_tenants, NULL)
$$;
--> statement-breakpoint
-- From drizzle/functions/tenants/forget_deliveries_to.sql
-- For an erasure: removes the deliveries of some events to the webhooks for all tenants, and to those in p_webhook_ids.
-- Deliveries that were blocked by them continue. Workers may have such events in memory, so this increases
-- the version of the webhooks: the workers see that their claim is outdated, finish what they are sending, and take
-- nothing more from it. Returns whether there may be such workers.
CREATE OR REPLACE FUNCTION "millrace"."forget_deliveries_to"(p_stream_id integer, p_offsets bigint[], p_webhook_ids text[])
RETURNS boolean
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off AS $$
DECLARE
  v_last CONSTANT bigint := (SELECT max(o) FROM unnest(p_offsets) AS o);
  v_ids text[] := p_webhook_ids || ARRAY(SELECT w.id FROM "millrace"."webhooks" w WHERE w.stream_id = p_stream_id AND w.tenant IS NULL);
  v_freed_ids text[];
  v_freed_units text[];
BEGIN
  DELETE FROM "millrace"."attempts" a WHERE a.webhook_id = ANY (v_ids) AND a."offset" = ANY (p_offsets);
  DELETE FROM "millrace"."sent_requests" r WHERE r.webhook_id = ANY (v_ids) AND r."offset" = ANY (p_offsets);
  v_ids := ARRAY(
    SELECT w.id FROM "millrace"."webhooks" w
      WHERE w.id = ANY (v_ids)
        AND (w."offset" < v_last OR EXISTS (
          SELECT FROM "millrace"."deliveries" d WHERE d.webhook_id = w.id AND d."offset" = ANY (p_offsets)) OR EXISTS (
          SELECT FROM "millrace"."saved_deliveries" s WHERE s.webhook_id = w.id AND s."offset" = ANY (p_offsets)))
      ORDER BY w.id FOR UPDATE);
  IF cardinality(v_ids) = 0 THEN
    RETURN false;
  END IF;
  DELETE FROM "millrace"."saved_deliveries" s WHERE s.webhook_id = ANY (v_ids) AND s."offset" = ANY (p_offsets);
  WITH gone AS (
    DELETE FROM "millrace"."deliveries" d WHERE d.webhook_id = ANY (v_ids) AND d."offset" = ANY (p_offsets)
      RETURNING d.webhook_id, d.unit, d.state
  )
  SELECT array_agg(g.webhook_id), array_agg(g.unit) INTO v_freed_ids, v_freed_units
    FROM (SELECT DISTINCT g.webhook_id, g.unit FROM gone g WHERE g.state <> 'dead' AND g.unit IS NOT NULL) g;
  UPDATE "millrace"."deliveries" d
    SET state = 'retrying', due_at = clock_timestamp(), updated_at = clock_timestamp()
    FROM unnest(v_freed_ids, v_freed_units) AS f (id, unit)
    CROSS JOIN LATERAL (
      SELECT n."offset" FROM "millrace"."deliveries" n
        WHERE n.webhook_id = f.id AND n.unit = f.unit AND n.state <> 'dead' ORDER BY n."offset" LIMIT 1) head
    WHERE d.webhook_id = f.id AND d."offset" = head."offset" AND d.state = 'blocked';
  UPDATE "millrace"."webhooks" w
    SET lease_version = w.lease_version + 1, saturated = false,
        due_at = (SELECT min(d.due_at) FROM "millrace"."deliveries" d
          WHERE d.webhook_id = w.id AND d.state = 'retrying')
    WHERE w.id = ANY (v_ids);
  PERFORM "millrace"."wake_webhook"(i.id) FROM unnest(v_ids) AS i (id);
  RETURN true;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/tenants/begin_event_erasure.sql
-- Starts to erase single events: it deletes them and their deliveries, and leaves the rest to sweep_erased. They may be gone
-- already. It ignores offsets that an event can still get. o_delivering has the webhooks that may be sending one, at most 100.
--
-- It runs with its owner's privileges, like append, because events can only be deleted by such functions.
CREATE OR REPLACE FUNCTION "millrace"."begin_event_erasure"(p_stream text, p_offsets bigint[], OUT o_events integer, OUT o_delivering text[])
LANGUAGE plpgsql VOLATILE SECURITY DEFINER SET search_path = pg_catalog, pg_temp
SET jit = off SET enable_seqscan = off SET plan_cache_mode = force_custom_plan AS $$
DECLARE
  v_stream_id integer;
  v_horizon bigint;
  v_offsets bigint[];
  v_stored bigint[];
  v_gone bigint[];
  v_ids text[] := '{}';
BEGIN
  PERFORM "millrace"."assert_caller"('"millrace"."begin_event_erasure"');
  SELECT s.id INTO v_stream_id FROM "millrace"."streams" s WHERE s.name = p_stream;
  IF NOT FOUND THEN
    RETURN;
  END IF;
  SELECT h.o_horizon INTO v_horizon FROM "millrace"."horizon"(v_stream_id) h;
  v_stored := ARRAY(SELECT e."offset" FROM "millrace"."events" e WHERE e.stream_id = v_stream_id AND e."offset" = ANY (p_offsets));
  v_offsets := ARRAY(SELECT o FROM unnest(p_offsets) AS o WHERE o <= v_horizon UNION SELECT unnest(v_stored));

  -- Nothing says whose an event was once it is gone, so this reads the log of each of the stream's webhooks.
  v_gone := ARRAY(SELECT unnest(v_offsets) EXCEPT SELECT unnest(v_stored) EXCEPT SELECT e."offset" FROM "millrace"."erased_events" e
    WHERE e.stream_id = v_stream_id AND e."offset" = ANY (v_offsets) AND e.webhook_ids IS NOT NULL);
  IF v_gone <> '{}' THEN
    v_ids := ARRAY(
      SELECT w.id FROM "millrace"."webhooks" w
        WHERE w.stream_id = v_stream_id AND w.tenant IS NOT NULL AND (w.lease_until > clock_timestamp()
          OR EXISTS (SELECT FROM "millrace"."deliveries" d WHERE d.webhook_id = w.id AND d."offset" = ANY (v_gone) OFFSET 0)
          OR EXISTS (SELECT FROM "millrace"."attempts" a WHERE a.webhook_id = w.id AND a."offset" = ANY (v_gone) OFFSET 0)
          OR EXISTS (SELECT FROM "millrace"."sent_requests" r WHERE r.webhook_id = w.id AND r."offset" = ANY (v_gone) OFFSET 0)));
  END IF;
  WITH noted AS (
    INSERT INTO "millrace"."erased_events" AS n (stream_id, "offset", due_at, notices_through, webhook_ids)
      SELECT v_stream_id, o, 'epoch', o, CASE WHEN o = ANY (v_gone) THEN v_ids ELSE ARRAY(
          SELECT w.id FROM "millrace"."webhooks" w WHERE w.stream_id = v_stream_id
            AND w.tenant = (SELECT e.tenant FROM "millrace"."events" e WHERE e.stream_id = v_stream_id AND e."offset" = o)) END
        FROM unnest(v_offsets) AS o ORDER BY o
      ON CONFLICT (stream_id, "offset") DO UPDATE SET due_at = excluded.due_at, last = false,
        notices_through = coalesce(n.notices_through, excluded.notices_through), webhook_ids = coalesce(n.webhook_ids, excluded.webhook_ids)
      RETURNING n.webhook_ids
  )
  SELECT ARRAY(SELECT DISTINCT unnest(n.webhook_ids) FROM noted n) INTO v_ids;

  o_delivering := ARRAY(
    SELECT w.id FROM "millrace"."webhooks" w
      WHERE w.id = ANY (v_ids || ARRAY(SELECT a.id FROM "millrace"."webhooks" a WHERE a.stream_id = v_stream_id AND a.tenant IS NULL))
        AND w.lease_until > clock_timestamp() AND (w."offset" < (SELECT max(o) FROM unnest(v_offsets) AS o)
          OR EXISTS (SELECT FROM "millrace"."deliveries" d WHERE d.webhook_id = w.id AND d."offset" = ANY (v_offsets) OFFSET 0))
      LIMIT 100);
  PERFORM "millrace"."forget_deliveries_to"(v_stream_id, v_offsets, v_ids);
  DELETE FROM "millrace"."events" e WHERE e.stream_id = v_stream_id AND e."offset" = ANY (v_stored);
  GET DIAGNOSTICS o_events = ROW_COUNT;
  DELETE FROM "millrace"."webhook_changes" c WHERE p_stream = 'millrace.audit' AND c."offset" = ANY (v_stored);
  -- waits for whoever has read them and is creating their runs, so that the next step finds those
  PERFORM FROM "millrace"."job_triggers" t
    WHERE t.stream_id = v_stream_id AND t.consumer IS NULL AND t."offset" < (SELECT max(o) FROM unnest(v_stored) AS o)
    ORDER BY t.queue_id, t.cancels FOR SHARE;
  DELETE FROM "millrace"."cancellations" c WHERE c."offset" = ANY (v_stored)
    AND c.queue_id = ANY (ARRAY(SELECT t.queue_id FROM "millrace"."job_triggers" t WHERE t.stream_id = v_stream_id AND t.cancels));
  -- if the caller doesn't finish, housekeeping continues within a minute
  PERFORM "millrace"."wake_stream"(s.id) FROM "millrace"."streams" s WHERE s.name = 'millrace.webhooks';
END
$$;

REVOKE ALL ON FUNCTION "millrace"."begin_event_erasure"(text, bigint[]) FROM PUBLIC;
--> statement-breakpoint
-- From drizzle/functions/webhooks/count_resent.sql
-- Counts the stored events of a tenant and types in a range of offsets. Null means all tenants, or all types. It looks at p_limit events of
-- the tenant, and never at more than 100,000, so that it is fast in any stream. o_capped: there are more to look at.
CREATE OR REPLACE FUNCTION "millrace"."count_resent"(
  p_stream_id integer,
  p_tenant text,
  p_types text[],
  p_after bigint,
  p_through bigint,
  p_limit bigint DEFAULT NULL,
  OUT o_count bigint,
  OUT o_capped boolean
)
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_incremental_sort = off
SET max_parallel_workers_per_gather = 0 AS $$
DECLARE
  v_limit CONSTANT bigint := least(p_limit, 100000);
  v_after CONSTANT bigint := greatest(p_after, (SELECT s.starts_after FROM "millrace"."streams" s WHERE s.id = p_stream_id));
  v_prefixes CONSTANT text[] := ARRAY(SELECT left(t, -1) FROM unnest(p_types) AS t WHERE right(t, 1) = '*');
BEGIN
  SELECT count(*) FILTER (WHERE e.place <= v_limit AND (p_types IS NULL OR e.type = ANY (p_types) OR e.type ^@ ANY (v_prefixes))),
      count(*) > v_limit
    INTO o_count, o_capped
    FROM (
      SELECT e.type, row_number() OVER (ROWS UNBOUNDED PRECEDING) AS place FROM (
        (SELECT e.type FROM "millrace"."events" e
          WHERE p_tenant IS NULL AND e.stream_id = p_stream_id AND e."offset" > v_after AND e."offset" <= p_through
          ORDER BY e."offset")
        UNION ALL
        -- ANY and ORDER BY choose the index of tenants
        (SELECT e.type FROM "millrace"."events" e
          WHERE p_tenant IS NOT NULL AND e.tenant = ANY (ARRAY[p_tenant]) AND e.stream_id = p_stream_id
            AND e."offset" > v_after AND e."offset" <= p_through
          ORDER BY e.tenant, e."offset")) e
        LIMIT v_limit + 1) e;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/webhooks/begin_resend.sql
-- Saves what a seek of a locked webhook back to p_offset is about to delete, so that end_resend can restore it (W23). The deliveries go to
-- `saved_deliveries`. Returns the rest, as the value for `webhooks.resend`.
CREATE OR REPLACE FUNCTION "millrace"."begin_resend"(p_id text, p_offset bigint) RETURNS jsonb
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_incremental_sort = off AS $$
DECLARE
  -- after a failover, a webhook can be beyond this, and a stop must not take it past new events
  v_last CONSTANT bigint := "millrace"."last_offset"();
  v_covering CONSTANT bigint := (SELECT max(s.after) FROM "millrace"."webhook_spans" s WHERE s.webhook_id = p_id AND s.after <= p_offset);
  -- before its first span, a webhook has selected nothing, and no event has an empty type
  v_spans jsonb := CASE WHEN v_covering IS NULL
    THEN jsonb_build_array(jsonb_build_object('after', p_offset, 'skipped', false, 'types', ARRAY[''])) ELSE '[]' END;
BEGIN
  INSERT INTO "millrace"."saved_deliveries" (webhook_id, "offset", delivery, is_owed)
    SELECT p_id, d."offset", CASE WHEN d.answer_attempt_id IS NULL THEN to_json(d) ELSE "millrace"."with_answer"(to_json(d)) END, d.state <> 'dead'
      FROM "millrace"."deliveries" d WHERE d.webhook_id = p_id AND d."offset" > p_offset;
  -- a filter stays text, because jsonb would reorder it, and can't hold all JSON
  SELECT v_spans || coalesce(jsonb_agg(jsonb_build_object(
      'after', s.after, 'skipped', s.skipped, 'types', s.types, 'filter', s.filter::text, 'taken', s.taken)), '[]')
    INTO v_spans FROM "millrace"."webhook_spans" s WHERE s.webhook_id = p_id AND s.after >= coalesce(v_covering, p_offset);
  RETURN (
    SELECT jsonb_build_object('after', p_offset, 'origin', least(w."offset", v_last), 'spans', v_spans,
        'settled', CASE WHEN w."offset" < v_last THEN w.settled END,
        'startedAt', to_char(clock_timestamp() AT TIME ZONE 'UTC', 'YYYY-MM-DD"T"HH24:MI:SS.MS"Z"'), 'total', c.o_count, 'totalCapped', c.o_capped)
      FROM "millrace"."webhooks" w CROSS JOIN LATERAL "millrace"."count_resent"(w.stream_id, w.tenant, w.types, p_offset, w."offset") c
      WHERE w.id = p_id);
END
$$;
--> statement-breakpoint
-- From drizzle/functions/webhooks/busiest_key_share.sql
-- The share, from 0 to 1, that the most frequent key has among the first thousand events in a range of offsets. A null tenant means all.
CREATE OR REPLACE FUNCTION "millrace"."busiest_key_share"(p_stream_id integer, p_tenant text, p_after bigint, p_through bigint) RETURNS numeric
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_incremental_sort = off
SET max_parallel_workers_per_gather = 0 AS $$
BEGIN
  RETURN (
    SELECT coalesce(max(k.events) FILTER (WHERE k.key IS NOT NULL) / sum(k.events), 0) FROM (
      SELECT e.key, count(*) AS events FROM (
        (SELECT e.key FROM "millrace"."events" e
          WHERE p_tenant IS NULL AND e.stream_id = p_stream_id AND e."offset" > p_after AND e."offset" <= p_through
          ORDER BY e."offset" LIMIT 1000)
        UNION ALL
        -- ANY and ORDER BY choose the index of tenants
        (SELECT e.key FROM "millrace"."events" e
          WHERE p_tenant IS NOT NULL AND e.tenant = ANY (ARRAY[p_tenant]) AND e.stream_id = p_stream_id
            AND e."offset" > p_after AND e."offset" <= p_through
          ORDER BY e.tenant, e."offset" LIMIT 1000)) e
        GROUP BY e.key) k);
END
$$;
--> statement-breakpoint
-- From drizzle/functions/webhooks/webhook_quota.sql
-- How many webhooks a customer may have, and how many count against that. With the tenant's own limit, those are its webhooks on all
-- streams, because its keys can use any stream. Otherwise the limit is p_default, for each stream. Agents' subscriptions have their own.
--
-- p_hold is that of count_webhooks. Everything else is read after its wait.
CREATE OR REPLACE FUNCTION "millrace"."webhook_quota"(
  p_stream_id integer,
  p_tenant text,
  p_default integer,
  p_hold boolean,
  OUT o_max integer,
  OUT o_used integer
)
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_incremental_sort = off AS $$
BEGIN
  o_used := "millrace"."count_webhooks"(p_stream_id, p_tenant, NULL, p_hold);
  o_max := (SELECT t.max_webhooks FROM "millrace"."tenants" t WHERE t.name = p_tenant);
  IF o_max IS NOT NULL THEN
    o_used := (SELECT count(*) FROM "millrace"."webhooks_of_tenants"(ARRAY[p_tenant]) o
      WHERE (SELECT w.owner IS NULL FROM "millrace"."webhooks" w WHERE w.id = o.o_id));
  ELSE
    o_max := p_default;
  END IF;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/webhooks/check_imports.sql
-- Decides which endpoints of an import get a webhook. The arrays are parallel, and o_place counts from 1. An endpoint
-- without a URL is invalid, and is only looked up.
--
-- With p_hold, other imports to the stream wait until the caller commits, and then find what it has inserted. A look-up in
-- the caller's own statement couldn't, because its snapshot is from before the wait.
--
-- p_most: the endpoints are those of one customer, who can have this many unless it has its own limit, and learns nothing about others.
--
-- o_verdict is the first of these that applies:
-- - 'refused': the tenant can't get a webhook, see o_refusal
-- - 'for all': o_other has the endpoint's id and no tenant
-- - 'exists': o_own is its webhook, and o_other may be a second one
-- - 'invalid'
-- - 'twin': o_other has its id and URL, and another tenant
-- - 'ahead': it starts beyond the last offset
-- - 'full'
-- - 'new'
CREATE OR REPLACE FUNCTION "millrace"."check_imports"(
  p_stream_id integer,
  p_ids text[],
  p_tenants text[],
  p_urls text[],
  p_shared boolean[],
  p_starts bigint[],
  p_most integer,
  p_hold boolean
)
RETURNS TABLE (o_place integer, o_verdict text, o_suspended boolean, o_refusal jsonb, o_own text, o_other text)
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off AS $$
DECLARE
  v_last CONSTANT bigint := "millrace"."last_offset"();
  v_room integer;
  v_states jsonb;
BEGIN
  IF p_hold THEN
    IF current_setting('transaction_isolation') NOT IN ('read committed', 'read uncommitted') THEN
      RAISE EXCEPTION 'webhooks are imported at READ COMMITTED only' USING ERRCODE = 'MR001';
    END IF;
    PERFORM pg_advisory_xact_lock(hashtextextended('"millrace".imports', p_stream_id));
  END IF;
  IF p_most IS NOT NULL THEN
    SELECT q.o_max - q.o_used INTO v_room FROM "millrace"."webhook_quota"(p_stream_id, p_tenants[1], p_most, p_hold) q;
  END IF;
  -- before the look-up, which has to see the webhooks of a tenant that has just moved here
  v_states := "millrace"."hold_tenants"(ARRAY(
    SELECT DISTINCT g.tenant FROM unnest(p_tenants, p_urls) AS g (tenant, url)
      WHERE g.tenant IS NOT NULL AND g.url IS NOT NULL), p_hold);
  RETURN QUERY
  WITH judged AS MATERIALIZED (
    SELECT g.place, v_states -> g.tenant AS state, coalesce(f.own, f.alias) AS own,
        coalesce(f.for_all, f.twin, CASE WHEN f.own IS NOT NULL AND g.tenant IS NOT NULL THEN f.alias END) AS other, CASE
          WHEN jsonb_typeof(v_states -> g.tenant) = 'object' THEN 'refused'
          WHEN f.for_all IS NOT NULL THEN 'for all'
          WHEN coalesce(f.own, f.alias) IS NOT NULL THEN 'exists'
          WHEN g.url IS NULL THEN 'invalid'
          WHEN f.twin IS NOT NULL AND NOT g.shared THEN 'twin'
          WHEN g.start > v_last THEN 'ahead'
          ELSE 'new' END AS verdict
      FROM unnest(p_ids, p_tenants, p_urls, p_shared, p_starts) WITH ORDINALITY AS g (id, tenant, url, shared, start, place)
      CROSS JOIN LATERAL (
        SELECT min(w.id) FILTER (WHERE w.tenant IS NOT DISTINCT FROM g.tenant AND s.id = g.id) AS own,
            min(w.id) FILTER (WHERE w.tenant IS NOT DISTINCT FROM g.tenant AND s.id <> g.id) AS alias,
            min(w.id) FILTER (WHERE w.tenant IS NULL AND g.tenant IS NOT NULL) AS for_all,
            min(w.id) FILTER (WHERE w.tenant <> coalesce(g.tenant, '') AND w.url = g.url) AS twin
          -- for an endpoint without an id, earlier releases stored one of the last three
          FROM unnest(CASE WHEN g.id ^@ 'svix:url:' OR g.id ^@ 'outpost:url:'
            THEN ARRAY[g.id, split_part(g.id, ':', 1) || ':', split_part(g.id, ':', 1) || ':undefined',
              split_part(g.id, ':', 1) || ':null']
            -- `millrace import` puts svix: before an id without --table, and the same file may be imported with it
            WHEN g.id ^@ 'svix:' THEN ARRAY[g.id, substr(g.id, 6)]
            ELSE ARRAY[g.id, 'svix:' || g.id] END) AS s (id)
          CROSS JOIN LATERAL (
            (SELECT w.id, w.stream_id, w.tenant, w.url, w.metadata FROM "millrace"."webhooks" w
              WHERE strpos(w.metadata::text, '"importedFrom"') > 0
                AND hashtextextended(w.metadata ->> 'importedFrom', w.stream_id) = hashtextextended(s.id, p_stream_id)
                AND w.tenant = g.tenant OFFSET 0)
            UNION ALL
            -- Those without a tenant come first. An id that many tenants use is only unique within each, so a few will do.
            (SELECT w.id, w.stream_id, w.tenant, w.url, w.metadata FROM "millrace"."webhooks" w
              WHERE strpos(w.metadata::text, '"importedFrom"') > 0
                AND hashtextextended(w.metadata ->> 'importedFrom', w.stream_id) = hashtextextended(s.id, p_stream_id)
                AND p_most IS NULL
              ORDER BY w.tenant DESC LIMIT 20)) w
          WHERE w.stream_id = p_stream_id AND w.metadata ->> 'importedFrom' = s.id AND (s.id = g.id OR w.url = g.url)) f)
  SELECT j.place::integer,
      CASE WHEN j.verdict = 'new' AND count(*) FILTER (WHERE j.verdict = 'new') OVER (ORDER BY j.place) > v_room
        THEN 'full' ELSE j.verdict END,
      coalesce(j.state = '"suspended"', false), CASE WHEN j.verdict = 'refused' THEN j.state END, j.own, j.other
    FROM judged j;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/webhooks/resend_of.sql
-- Returns a webhook's `resend` for the API, counted up to p_limit; null: no resend is running (W23).
--
-- A resend runs while the webhook has events to read before its origin, or one of the repeats waits in `deliveries`. The offset alone
-- would end it too soon: after one failure for each key, a worker quickly writes rows for all other events, and moves on.
--
-- It is volatile, so that it sees what the calling statement has changed.
CREATE OR REPLACE FUNCTION "millrace"."resend_of"(p_id text, p_limit bigint) RETURNS json
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_incremental_sort = off AS $$
DECLARE
  v_webhook record;
  v_unread record;
  v_waiting bigint;
  v_left bigint;
BEGIN
  SELECT w.stream_id, w.tenant, w.types, w."offset", r.* INTO v_webhook FROM "millrace"."webhooks" w
    CROSS JOIN LATERAL jsonb_to_record(w.resend) AS r (after bigint, origin bigint, "startedAt" text, total bigint, "totalCapped" boolean)
    WHERE w.id = p_id AND w.resend IS NOT NULL;
  IF NOT FOUND THEN
    RETURN NULL;
  END IF;
  SELECT count(*) INTO v_waiting FROM (
    SELECT FROM "millrace"."deliveries" d
      -- `|| ''` hides the partial index of waiting deliveries, which would read all of the webhook's
      WHERE d.webhook_id = p_id AND d."offset" > v_webhook.after AND d."offset" <= least(v_webhook."offset", v_webhook.origin)
        AND d.state || '' <> 'dead'
        AND (SELECT s.is_owed FROM "millrace"."saved_deliveries" s WHERE s.webhook_id = p_id AND s."offset" = d."offset") IS NOT TRUE
      ORDER BY d."offset" LIMIT p_limit + 1) d;
  IF v_waiting = 0 AND NOT (
      "millrace"."count_resent"(v_webhook.stream_id, v_webhook.tenant, NULL, v_webhook."offset", v_webhook.origin, 0)).o_capped THEN
    RETURN NULL;
  END IF;
  v_unread := "millrace"."count_resent"(v_webhook.stream_id, v_webhook.tenant, v_webhook.types, v_webhook."offset", v_webhook.origin, p_limit);
  v_left := least(v_unread.o_count + v_waiting, p_limit);
  -- a change of the types can add events
  RETURN json_build_object('startedAt', v_webhook."startedAt", 'total', greatest(v_webhook.total, v_left), 'totalCapped', v_webhook."totalCapped",
    'left', v_left, 'leftCapped', v_unread.o_capped OR v_unread.o_count + v_waiting > p_limit);
END
$$;
--> statement-breakpoint
-- From drizzle/functions/webhooks/forget_resends.sql
-- Deletes up to p_limit saved deliveries of resends that are over. Returns how many.
CREATE OR REPLACE FUNCTION "millrace"."forget_resends"(p_limit integer) RETURNS integer
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_incremental_sort = off AS $$
DECLARE
  v_id text := '';
  v_left integer := p_limit;
  v_count integer;
BEGIN
  WHILE v_left > 0 LOOP
    v_id := (SELECT s.webhook_id FROM "millrace"."saved_deliveries" s WHERE s.webhook_id > v_id ORDER BY s.webhook_id, s."offset" LIMIT 1);
    EXIT WHEN v_id IS NULL;
    CONTINUE WHEN "millrace"."resend_of"(v_id, 1) IS NOT NULL;
    PERFORM FROM "millrace"."webhooks" w WHERE w.id = v_id FOR UPDATE SKIP LOCKED;
    -- a seek may have come before the lock
    CONTINUE WHEN NOT FOUND OR "millrace"."resend_of"(v_id, 1) IS NOT NULL;
    UPDATE "millrace"."webhooks" w SET resend = NULL WHERE w.id = v_id AND w.resend IS NOT NULL;
    DELETE FROM "millrace"."saved_deliveries" s WHERE s.ctid = ANY (ARRAY(
      SELECT o.ctid FROM "millrace"."saved_deliveries" o WHERE o.webhook_id = v_id ORDER BY o."offset" LIMIT v_left FOR UPDATE SKIP LOCKED));
    GET DIAGNOSTICS v_count = ROW_COUNT;
    v_left := v_left - v_count;
  END LOOP;
  RETURN p_limit - v_left;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/readers/forget_failed_events.sql
-- Deletes up to p_limit rows of `failed_events` whose events no delivery, attempt or notice can quote any more. Returns whether
-- there may be more. A row whose event still has a delivery is checked again after another 31 days.
CREATE OR REPLACE FUNCTION "millrace"."forget_failed_events"(p_limit integer) RETURNS boolean
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_incremental_sort = off AS $$
DECLARE
  -- a row stands for what is written in the day after it, too
  v_before CONSTANT timestamptz := least(now() - interval '720 hours', (SELECT min(a.at) FROM "millrace"."attempts" a), (
    SELECT e.published_at FROM "millrace"."streams" s CROSS JOIN LATERAL (
        SELECT e.published_at FROM "millrace"."events" e WHERE e.stream_id = s.id AND e."offset" > s.starts_after ORDER BY e."offset" LIMIT 1) e
      WHERE s.name = 'millrace.webhooks'
  )) - interval '25 hours';
  v_kept record;
BEGIN
  WITH gone AS (
    DELETE FROM "millrace"."failed_events" f WHERE f.ctid = ANY (ARRAY(
      SELECT o.ctid FROM "millrace"."failed_events" o WHERE o.at < v_before ORDER BY o.at LIMIT p_limit FOR UPDATE SKIP LOCKED))
      RETURNING f.*
  )
  SELECT (SELECT count(*) FROM gone) AS count, array_agg(g.stream_id) AS stream_ids, array_agg(g."offset") AS offsets,
      array_agg(g.tenant) AS tenants INTO v_kept
    FROM gone g WHERE (
      SELECT true FROM "millrace"."webhooks" w
        WHERE w.stream_id = g.stream_id AND w.tenant IS NULL
          AND ((SELECT true FROM "millrace"."deliveries" d WHERE d.webhook_id = w.id AND d."offset" = g."offset")
            OR (SELECT true FROM "millrace"."saved_deliveries" s WHERE s.webhook_id = w.id AND s."offset" = g."offset"))
        ORDER BY "millrace"."format_key"(w.stream_id, w.format), w.tenant LIMIT 1);
  PERFORM "millrace"."note_failed_events"(v_kept.stream_ids, v_kept.offsets, v_kept.tenants);
  RETURN v_kept.count >= p_limit;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/readers/continue_scans.sql
-- Takes one step of each scan that is due, and that no other call is at. A scan that has finished starts again after 20 hours, so
-- that every run of a daily cron has one. Those of old rows only run once. o_removed counts dead letters.
CREATE OR REPLACE FUNCTION "millrace"."continue_scans"(p_limit integer, OUT o_removed integer, OUT o_more boolean)
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off AS $$
DECLARE
  v_scan record;
  v_position text[];
BEGIN
  o_removed := 0;
  o_more := false;
  FOR v_scan IN SELECT s.name, s.position FROM "millrace"."scans" s WHERE s.due_at <= now() ORDER BY s.name FOR UPDATE SKIP LOCKED LOOP
    -- the scan of deliveries begins with the saved ones
    IF (SELECT "millrace"."forget_resends"(p_limit) >= p_limit WHERE v_scan.name = 'deliveries' AND v_scan.position[1] IS NULL) THEN
      v_position := '{}';
    ELSIF v_scan.name = 'deliveries' THEN
      SELECT t.o_position, t.o_removed INTO v_position, o_removed FROM "millrace"."tidy_deliveries"(v_scan.position, p_limit) t;
    ELSIF v_scan.name = 'failed events' THEN
      v_position := CASE WHEN "millrace"."forget_failed_events"(p_limit) THEN '{}'::text[] END;
    ELSIF v_scan.name = 'readers' THEN
      v_position := "millrace"."forget_readers"(v_scan.position, p_limit);
    ELSE
      v_position := "millrace"."trace_old_failures"(v_scan.name, v_scan.position, p_limit);
    END IF;
    UPDATE "millrace"."scans" s SET position = v_position, due_at = CASE
        WHEN v_position IS NOT NULL THEN s.due_at WHEN starts_with(s.name, 'old ') THEN 'infinity' ELSE now() + interval '20 hours' END
      WHERE s.name = v_scan.name;
    o_more := o_more OR v_position IS NOT NULL;
  END LOOP;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/readers/delete_events.sql
-- Deletes events that the caller has locked, and returns how many. Each reader that hasn't read some gets them as `missed` (U3), and
-- the operator gets an alert: once until the reader moves, and at most once an hour. p_offsets is in order, and p_tenants has their
-- tenants.
--
-- Agents are told, too. If an agent's oldest event is being retried, the agent has already passed it, and is told before its next event.
CREATE OR REPLACE FUNCTION "millrace"."delete_events"(p_stream_id integer, p_offsets bigint[], p_tenants text[]) RETURNS integer
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_incremental_sort = off AS $$
DECLARE
  v_last CONSTANT bigint := p_offsets[cardinality(p_offsets)];
  v_now CONSTANT timestamptz := clock_timestamp();
  -- append lets only such roles publish alerts, and a role may have been granted no more than trims
  v_may_alert CONSTANT boolean := has_table_privilege(
    coalesce(nullif(current_setting('role'), 'none'), session_user), '"millrace"."webhooks"', 'UPDATE');
  v_agents CONSTANT boolean := (SELECT s.agents FROM "millrace"."streams" s WHERE s.id = p_stream_id);
  -- Retention locks rows of `reader_states` in no one order. So a trim keeps it out before it locks a row that both may need.
  v_retention CONSTANT bigint := (SELECT "millrace"."key_lock"(0, E'\nretention ' || s.name) FROM "millrace"."streams" s WHERE s.id = p_stream_id);
  v_losses record;
  v_alerts json[] := '{}';
BEGIN
  IF v_last IS NULL THEN
    RETURN 0;
  END IF;
  PERFORM pg_advisory_xact_lock_shared(v_retention) WHERE v_agents;
  -- A rebuild has to know of every deletion (C4). So a trim waits for the row, and retention has locked it already.
  UPDATE "millrace"."streams" s SET is_trimmed = true, deleted_through = v_last
    WHERE s.id = p_stream_id AND coalesce(s.deleted_through, 0) < v_last;
  -- locks the stream before its webhooks, in the same order as closing it to agents
  UPDATE "millrace"."streams" s SET trimmed_through = v_last WHERE s.id = p_stream_id AND s.agents AND s.trimmed_through < v_last;
  SELECT array_agg(o.o_kind) AS kinds, array_agg(o.o_tenant) AS tenants, array_agg(o.o_name) AS names, array_agg(o.o_offset) AS places,
      array_agg(cardinality(o.o_offsets)) AS counts, array_agg(o.o_offsets[cardinality(o.o_offsets)]) AS lasts
    INTO v_losses FROM "millrace"."owed_events_2"(p_stream_id, p_offsets, p_tenants, false) o;
  IF v_losses.names IS NOT NULL THEN
    PERFORM pg_advisory_xact_lock_shared(v_retention);
    WITH noted AS (
      INSERT INTO "millrace"."reader_states" AS r (
          stream_id, kind, tenant, name, missed, missed_lately, missed_through, missed_at, loss_reported_offset, loss_reported_at)
        SELECT p_stream_id, l.kind, l.tenant, l.name, l.count, l.count, l.last, v_now, l.place,
            -- the consumers of tenants aren't the operator's concern
            CASE WHEN v_may_alert AND (l.kind <> 'consumer' OR l.tenant = '') THEN v_now END
          FROM unnest(v_losses.kinds, v_losses.tenants, v_losses.names, v_losses.places, v_losses.counts, v_losses.lasts)
            AS l (kind, tenant, name, place, count, last)
          ORDER BY l.kind, l.tenant, l.name
        ON CONFLICT (stream_id, kind, tenant, name) DO UPDATE
          SET missed = r.missed + excluded.missed, missed_at = v_now, missed_through = greatest(r.missed_through, excluded.missed_through),
            missed_lately = excluded.missed + CASE WHEN excluded.loss_reported_offset < r.missed_through THEN r.missed_lately ELSE 0 END,
            (loss_reported_offset, loss_reported_at) = (
              SELECT CASE WHEN a.is_due THEN excluded.loss_reported_offset ELSE r.loss_reported_offset END,
                  CASE WHEN a.is_due THEN v_now ELSE r.loss_reported_at END
                FROM (SELECT excluded.loss_reported_at IS NOT NULL AND (r.loss_reported_at IS NULL
                  OR r.loss_reported_offset <> excluded.loss_reported_offset AND r.loss_reported_at <= v_now - interval '1 hour') AS is_due) a)
        RETURNING r.kind, r.tenant, r.name, r.missed, r.loss_reported_at
    )
    SELECT coalesce(array_agg("millrace"."reader_alert"(p_stream_id, n.kind, n.name, 'missed', v_now, n.missed)), '{}')
      INTO v_alerts FROM noted n
      -- the subquery sees the row as it was
      WHERE CASE WHEN n.loss_reported_at = v_now THEN v_now IS DISTINCT FROM (
        SELECT r.loss_reported_at FROM "millrace"."reader_states" r
          WHERE (r.stream_id, r.kind, r.tenant, r.name) = (p_stream_id, n.kind, n.tenant, n.name)) END;
    UPDATE "millrace"."webhooks" w SET lost_through = greatest(w.lost_through, v_last, w."offset" + 1)
      WHERE v_agents AND w.owner IS NOT NULL
        AND w.id = ANY (ARRAY(SELECT l.name FROM unnest(v_losses.kinds, v_losses.names) AS l (kind, name) WHERE l.kind = 'webhook'));
  END IF;
  DELETE FROM "millrace"."events" e WHERE e.stream_id = p_stream_id AND e."offset" = ANY (p_offsets);
  IF (SELECT s.name FROM "millrace"."streams" s WHERE s.id = p_stream_id) = 'millrace.audit' THEN
    DELETE FROM "millrace"."webhook_changes" c WHERE c."offset" = ANY (p_offsets);
  END IF;
  PERFORM "millrace"."append_alerts"(array_fill('reader.behind'::text, ARRAY[cardinality(v_alerts)]), v_alerts);
  PERFORM "millrace"."advance_start"(p_stream_id);
  RETURN cardinality(p_offsets);
END
$$;
--> statement-breakpoint
-- From drizzle/functions/webhooks/is_past.sql
-- Whether a webhook with this `offset` and `settled` is past an event: it has sent it, left it out, or written a row for it.
CREATE OR REPLACE FUNCTION "millrace"."is_past"(p_event bigint, p_offset bigint, p_settled jsonb) RETURNS boolean
LANGUAGE plpgsql IMMUTABLE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
  RETURN (p_event <= p_offset OR p_settled -> 'done' @> to_jsonb(p_event)
    OR (p_event <= (p_settled ->> 'to')::bigint AND NOT p_settled -> 'open' @> to_jsonb(p_event))) IS TRUE;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/webhooks/sent_events.sql
-- The stored events in a range of offsets that a webhook has sent since its last seek: it is past them, it selected them, and they have
-- no row in `deliveries`. The range must not begin before that seek's place.
CREATE OR REPLACE FUNCTION "millrace"."sent_events"(p_id text, p_after bigint, p_through bigint)
RETURNS TABLE (o_offset bigint, o_type text, o_key text, o_data json)
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_incremental_sort = off AS $$
DECLARE
  v_webhook record;
  v_through bigint;
BEGIN
  SELECT w.stream_id, w.tenant, w."offset", w.settled::jsonb AS settled INTO v_webhook FROM "millrace"."webhooks" w WHERE w.id = p_id;
  v_through := least(p_through,
    greatest(v_webhook."offset", (v_webhook.settled ->> 'to')::bigint, (v_webhook.settled -> 'done' ->> -1)::bigint));
  RETURN QUERY
    SELECT e."offset", e.type, e.key, e.data FROM (
        (SELECT e."offset", e.type, e.key, e.data FROM "millrace"."events" e
          WHERE v_webhook.tenant IS NULL AND e.stream_id = v_webhook.stream_id AND e."offset" > p_after AND e."offset" <= v_through
          ORDER BY e."offset")
        UNION ALL
        -- ANY and ORDER BY choose the index of tenants
        (SELECT e."offset", e.type, e.key, e.data FROM "millrace"."events" e
          WHERE v_webhook.tenant IS NOT NULL AND e.tenant = ANY (ARRAY[v_webhook.tenant]) AND e.stream_id = v_webhook.stream_id
            AND e."offset" > p_after AND e."offset" <= v_through
          ORDER BY e.tenant, e."offset")) e
      WHERE (e."offset" <= v_webhook."offset" OR "millrace"."is_past"(e."offset", v_webhook."offset", v_webhook.settled))
        AND (SELECT true FROM "millrace"."deliveries" d WHERE d.webhook_id = p_id AND d."offset" = e."offset") IS NULL
        AND (
          SELECT (s.types IS NULL AND s.filter IS NULL) OR "millrace"."selects_event"(s.types, s.filter, e.type, e.key, e.data)
            FROM "millrace"."webhook_spans" s WHERE s.webhook_id = p_id AND s.after < e."offset" ORDER BY s.after DESC LIMIT 1);
END
$$;
--> statement-breakpoint
-- From drizzle/functions/webhooks/restore_spans.sql
-- For end_resend: puts the saved spans p_spans back, between p_after and the resend's origin. An event that a saved span leaves out is added to
-- its `taken` if the resend has sent it, or if it keeps its row. p_dropped has the offsets of the rows that are about to be deleted.
CREATE OR REPLACE FUNCTION "millrace"."restore_spans"(p_id text, p_spans jsonb, p_after bigint, p_origin bigint, p_dropped bigint[])
RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_incremental_sort = off AS $$
DECLARE
  v_saved record;
  v_span "millrace"."webhook_spans";
  v_spans "millrace"."webhook_spans"[] := '{}';
  v_taken bigint[];
BEGIN
  FOR v_saved IN
    SELECT * FROM (
      SELECT greatest(s.after, p_after) AS after, least(lead(s.after) OVER (ORDER BY s.after), p_origin) AS through,
          s.skipped, s.types, s.filter, s.taken
        FROM jsonb_to_recordset(p_spans) AS s (after bigint, skipped boolean, types text[], filter text, taken bigint[])) s
      WHERE s.after < s.through
  LOOP
    v_taken := '{}';
    -- usually the resend has selected the same events, and then there is no need to read them
    IF v_saved.skipped OR EXISTS (
        SELECT FROM "millrace"."webhook_spans" s WHERE s.webhook_id = p_id
          AND s.after >= (SELECT max(o.after) FROM "millrace"."webhook_spans" o WHERE o.webhook_id = p_id AND o.after <= p_after)
          AND (s.types, s.filter::text) IS DISTINCT FROM (v_saved.types, v_saved.filter)) THEN
      v_taken := ARRAY(
        SELECT e.o_offset FROM "millrace"."sent_events"(p_id, v_saved.after, v_saved.through) e
          WHERE v_saved.skipped OR NOT "millrace"."selects_event"(v_saved.types, v_saved.filter::json, e.o_type, e.o_key, e.o_data)
        UNION ALL
        SELECT d."offset" FROM "millrace"."deliveries" d
          WHERE d.webhook_id = p_id AND d."offset" > v_saved.after AND d."offset" <= v_saved.through
            AND (d."offset" IN (SELECT unnest(p_dropped))) IS NOT TRUE);
    END IF;
    v_span.webhook_id := p_id;
    v_span.after := v_saved.after;
    v_span.skipped := v_saved.skipped;
    v_span.filter := v_saved.filter::json;
    v_span.taken := CASE WHEN v_taken = '{}' THEN v_saved.taken ELSE ARRAY(SELECT DISTINCT unnest(v_saved.taken || v_taken)) END;
    -- An earlier release has kept no selection. With `taken`, the span would claim that it had selected every event.
    v_span.types := CASE WHEN v_saved.skipped AND v_saved.taken IS NULL AND v_taken <> '{}' THEN ARRAY[''] ELSE v_saved.types END;
    v_spans := v_spans || v_span;
  END LOOP;
  INSERT INTO "millrace"."webhook_spans" (webhook_id, after, types, filter)
    SELECT p_id, p_origin, s.types, s.filter FROM "millrace"."webhook_spans" s
      WHERE s.webhook_id = p_id AND s.after <= p_origin ORDER BY s.after DESC LIMIT 1
    ON CONFLICT DO NOTHING;
  DELETE FROM "millrace"."webhook_spans" s WHERE s.webhook_id = p_id AND s.after >= p_after AND s.after < p_origin;
  INSERT INTO "millrace"."webhook_spans" SELECT * FROM unnest(v_spans);
  -- otherwise, each resend would leave two more spans
  DELETE FROM "millrace"."webhook_spans" s
    WHERE s.webhook_id = p_id AND s.after IN (p_after, p_origin) AND NOT s.skipped AND s.taken IS NULL AND (
      SELECT NOT o.skipped AND (o.types, o.filter::text) IS NOT DISTINCT FROM (s.types, s.filter::text)
        FROM "millrace"."webhook_spans" o WHERE o.webhook_id = p_id AND o.after < s.after ORDER BY o.after DESC LIMIT 1);
END
$$;
--> statement-breakpoint
-- From drizzle/functions/webhooks/join_settled.sql
-- Joins two values of `webhooks.settled` into one that has the events of both, for a webhook at p_offset. Null: it has none beyond that.
CREATE OR REPLACE FUNCTION "millrace"."join_settled"(p_offset bigint, p_one jsonb, p_other jsonb) RETURNS json
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  v_to CONSTANT bigint := greatest((p_one ->> 'to')::bigint, (p_other ->> 'to')::bigint, 0);
  v_open CONSTANT bigint[] := ARRAY(
    SELECT DISTINCT o::bigint FROM jsonb_array_elements(coalesce(p_one -> 'open', '[]') || coalesce(p_other -> 'open', '[]')) AS o
      WHERE NOT "millrace"."is_past"(o::bigint, p_offset, p_one) AND NOT "millrace"."is_past"(o::bigint, p_offset, p_other) ORDER BY 1);
  v_done CONSTANT bigint[] := ARRAY(
    SELECT DISTINCT o::bigint FROM jsonb_array_elements(coalesce(p_one -> 'done', '[]') || coalesce(p_other -> 'done', '[]')) AS o
      WHERE o::bigint > greatest(p_offset, v_to) ORDER BY 1);
BEGIN
  RETURN CASE WHEN v_to > p_offset OR v_done <> '{}' THEN json_build_object('to', v_to, 'open', v_open, 'done', v_done) END;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/webhooks/restore_deliveries.sql
-- For end_resend: moves a locked webhook's saved deliveries back, unless their events have a row again. Afterwards, the first waiting
-- delivery of each unit is its head. Dead letters that somebody has asked for meanwhile are queued, as by recover_webhook.
CREATE OR REPLACE FUNCTION "millrace"."restore_deliveries"(p_id text) RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_incremental_sort = off AS $$
DECLARE
  v_owed CONSTANT bigint[] := ARRAY(
    SELECT s."offset" FROM "millrace"."saved_deliveries" s
      WHERE s.webhook_id = p_id AND s.is_owed AND s.delivery ->> 'state' = 'dead'
        AND (SELECT true FROM "millrace"."deliveries" d WHERE d.webhook_id = p_id AND d."offset" = s."offset") IS NULL
      ORDER BY s."offset");
  v_row record;
BEGIN
  WITH saved AS (DELETE FROM "millrace"."saved_deliveries" s WHERE s.webhook_id = p_id RETURNING s.delivery)
  INSERT INTO "millrace"."deliveries"
    SELECT d.* FROM saved s CROSS JOIN LATERAL json_populate_record(NULL::"millrace"."deliveries", s.delivery) d WHERE s.delivery IS NOT NULL
    ON CONFLICT DO NOTHING;
  FOR v_row IN
    SELECT d."offset", d.is_head FROM (
      SELECT d."offset", d.state, row_number() OVER (PARTITION BY d.unit ORDER BY d."offset") = 1 AS is_head
        FROM "millrace"."deliveries" d WHERE d.webhook_id = p_id AND d.state <> 'dead' AND d.unit IS NOT NULL) d
      WHERE d.is_head <> (d.state = 'retrying')
  LOOP
    UPDATE "millrace"."deliveries" d
      SET state = CASE WHEN v_row.is_head THEN 'retrying' ELSE 'blocked' END, due_at = CASE WHEN v_row.is_head THEN clock_timestamp() END,
        planned_at = coalesce(d.planned_at, d.due_at)
      WHERE d.webhook_id = p_id AND d."offset" = v_row."offset";
  END LOOP;
  FOR v_row IN
    SELECT d."offset", coalesce(d.unit, CASE w.ordering WHEN 'stream' THEN '' WHEN 'key' THEN e.key END) AS unit
      FROM unnest(v_owed) AS o ("offset")
      CROSS JOIN LATERAL (SELECT * FROM "millrace"."webhooks" w WHERE w.id = p_id OFFSET 0) w
      CROSS JOIN LATERAL (SELECT * FROM "millrace"."deliveries" d WHERE d.webhook_id = p_id AND d."offset" = o."offset" OFFSET 0) d
      CROSS JOIN LATERAL (SELECT e.key FROM "millrace"."events" e WHERE e.stream_id = w.stream_id AND e."offset" = o."offset" OFFSET 0) e
      -- an event that was given up before its turn would pass the earlier ones of its key
      WHERE NOT (d."offset" > w."offset" AND d.attempts = 0 AND d.unit IS NULL)
  LOOP
    PERFORM "millrace"."recover_delivery"(p_id, v_row."offset", v_row.unit, 0);
  END LOOP;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/webhooks/end_resend.sql
-- Ends a webhook's resend, and its lease (W23). The events that the resend has sent stay delivered, and all others are again what they were
-- before the seek. Returns whether a resend was running.
--
-- The rows that the resend has written up to p_kept_through stay, because a seek keeps earlier retries. So do those of events that the
-- webhook owes anyway.
CREATE OR REPLACE FUNCTION "millrace"."end_resend"(p_id text, p_kept_through bigint) RETURNS boolean
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_incremental_sort = off AS $$
DECLARE
  v_webhook record;
  v_resend record;
  v_dropped bigint[];
  v_undone_after bigint;
  v_offset bigint;
BEGIN
  SELECT w."offset", w.settled::jsonb AS settled, w.resend INTO v_webhook FROM "millrace"."webhooks" w WHERE w.id = p_id FOR UPDATE;
  IF "millrace"."resend_of"(p_id, 1) IS NULL THEN
    RETURN false;
  END IF;
  SELECT * INTO v_resend FROM jsonb_to_record(v_webhook.resend) AS r (after bigint, origin bigint, settled jsonb, spans jsonb);
  DELETE FROM "millrace"."saved_deliveries" s
    WHERE s.webhook_id = p_id AND CASE WHEN "millrace"."is_past"(s."offset", v_webhook."offset", v_webhook.settled)
      THEN EXISTS (SELECT FROM "millrace"."sent_events"(p_id, s."offset" - 1, s."offset")) END;
  v_dropped := ARRAY(
    SELECT d."offset" FROM "millrace"."deliveries" d
      WHERE d.webhook_id = p_id AND d."offset" > greatest(v_resend.after, p_kept_through) AND coalesce(
        -- A dead letter that was asked for is queued anew if it has died again: that request may have begun before the endpoint was fixed.
        (SELECT NOT s.is_owed OR (d.state = 'dead' AND s.delivery ->> 'state' = 'dead') IS TRUE
          FROM "millrace"."saved_deliveries" s WHERE s.webhook_id = p_id AND s."offset" = d."offset"),
        "millrace"."is_past"(d."offset", v_resend.origin, v_resend.settled))
      ORDER BY d."offset");
  -- up to here, the resend has sent all that it selects, so its own spans are right
  v_undone_after := least(v_webhook."offset", v_dropped[1] - 1, (
    SELECT s."offset" - 1 FROM "millrace"."saved_deliveries" s WHERE s.webhook_id = p_id ORDER BY s."offset" LIMIT 1));
  -- unless it may select less than the webhook did, which would make delivered events look skipped
  IF EXISTS (
      SELECT FROM jsonb_to_recordset(v_resend.spans) AS o (types text[], filter text), "millrace"."webhook_spans" s
        WHERE s.webhook_id = p_id AND s.after >= v_resend.after AND (s.types IS NOT NULL OR s.filter IS NOT NULL)
          AND o.types IS DISTINCT FROM ARRAY[''] AND (s.types, s.filter::text) IS DISTINCT FROM (o.types, o.filter)) THEN
    v_undone_after := v_resend.after;
  END IF;
  IF v_undone_after < v_resend.origin THEN
    PERFORM "millrace"."restore_spans"(p_id, v_resend.spans, v_undone_after, v_resend.origin, v_dropped);
  END IF;
  DELETE FROM "millrace"."deliveries" d WHERE d.webhook_id = p_id AND d."offset" = ANY (v_dropped);
  v_offset := greatest(v_webhook."offset", v_resend.origin);
  UPDATE "millrace"."webhooks" w
    SET "offset" = v_offset, settled = "millrace"."join_settled"(v_offset, v_resend.settled, v_webhook.settled), resend = NULL,
      lease_token = NULL, lease_until = NULL, lease_version = w.lease_version + 1, saturated = false, updated_at = clock_timestamp()
    WHERE w.id = p_id;
  PERFORM "millrace"."restore_deliveries"(p_id);
  UPDATE "millrace"."webhooks" w
    SET due_at = (SELECT d.due_at FROM "millrace"."deliveries" d WHERE d.webhook_id = p_id AND d.state = 'retrying' ORDER BY d.due_at LIMIT 1)
    WHERE w.id = p_id;
  RETURN true;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/tenants/erase_tenant.sql
-- One step of erasing a tenant. It deletes at most p_rows of each kind, so that it doesn't hold locks for long.
-- Call it until it returns that all is done. You can stop and repeat this at any time. It only finishes when all
-- transactions have ended that published before the erasure started; o_idle means that there is nothing else left
-- to do.
--
-- It runs with its owner's privileges, like append, because events can only be deleted by such functions.
CREATE OR REPLACE FUNCTION "millrace"."erase_tenant"(
  p_tenant text,
  p_rows integer,
  OUT o_events bigint,
  OUT o_webhooks bigint,
  OUT o_done boolean,
  OUT o_idle boolean
)
LANGUAGE plpgsql VOLATILE SECURITY DEFINER SET search_path = pg_catalog, pg_temp
SET jit = off SET enable_seqscan = off SET plan_cache_mode = force_custom_plan AS $$
DECLARE
  v_through bigint;
  v_notices bigint;
  v_own integer;
  v_audit integer;
  v_horizon bigint;
  v_undecided boolean;
  v_rows bigint;
  v_more boolean := false;
  v_page record;
  v_erases_runs boolean;
  v_failed tid[];
  v_ids text[];
  v_is_quoted boolean;
BEGIN
  PERFORM "millrace"."assert_caller"('"millrace"."erase_tenant"');
  o_events := 0;
  o_webhooks := 0;
  o_done := false;
  o_idle := false;
  SELECT t.erase_through, t.notices_through, t.erases_runs INTO v_through, v_notices, v_erases_runs
    FROM "millrace"."tenants" t WHERE t.name = p_tenant AND t.erasing_since IS NOT NULL FOR UPDATE;
  IF NOT FOUND THEN
    o_done := true;
    RETURN;
  END IF;
  -- before the queries below, so that they see everything that is committed by now
  v_undecided := "millrace"."is_undecided"(v_through);

  -- its webhooks, but first their failed deliveries, because there can be many
  v_ids := ARRAY(SELECT w.o_id FROM "millrace"."webhooks_of_tenants"(ARRAY[p_tenant]) w);
  DELETE FROM "millrace"."deliveries" d USING (
      SELECT o.webhook_id, o."offset" FROM "millrace"."deliveries" o WHERE o.webhook_id = ANY (v_ids) LIMIT p_rows) old
    WHERE d.webhook_id = old.webhook_id AND d."offset" = old."offset";
  GET DIAGNOSTICS v_rows = ROW_COUNT;
  v_more := v_rows >= p_rows;
  DELETE FROM "millrace"."saved_deliveries" s USING (
      SELECT o.webhook_id, o."offset" FROM "millrace"."saved_deliveries" o WHERE o.webhook_id = ANY (v_ids) LIMIT p_rows) old
    WHERE s.webhook_id = old.webhook_id AND s."offset" = old."offset";
  GET DIAGNOSTICS v_rows = ROW_COUNT;
  v_more := v_more OR v_rows >= p_rows;
  DELETE FROM "millrace"."attempts" a WHERE a.id IN (
    SELECT o.id FROM "millrace"."attempts" o WHERE o.webhook_id = ANY (v_ids) LIMIT p_rows);
  GET DIAGNOSTICS v_rows = ROW_COUNT;
  v_more := v_more OR v_rows >= p_rows;
  DELETE FROM "millrace"."successes" s USING (
      SELECT o.webhook_id, o.id FROM "millrace"."successes" o WHERE o.webhook_id = ANY (v_ids) LIMIT p_rows) old
    WHERE s.webhook_id = old.webhook_id AND s.id = old.id;
  GET DIAGNOSTICS v_rows = ROW_COUNT;
  v_more := v_more OR v_rows >= p_rows;
  -- also the requests with its events to webhooks for all customers
  DELETE FROM "millrace"."sent_requests" r WHERE r.ctid = ANY (ARRAY(
    SELECT o.ctid FROM "millrace"."sent_requests" o WHERE o.webhook_id = ANY (v_ids)
    UNION ALL SELECT o.ctid FROM "millrace"."sent_requests" o WHERE o.tenant = p_tenant LIMIT p_rows));
  GET DIAGNOSTICS v_rows = ROW_COUNT;
  v_more := v_more OR v_rows >= p_rows;
  DELETE FROM "millrace"."skipped_events" k USING (
      SELECT o.webhook_id, o."offset" FROM "millrace"."skipped_events" o WHERE o.webhook_id = ANY (v_ids) LIMIT p_rows) old
    WHERE k.webhook_id = old.webhook_id AND k."offset" = old."offset";
  GET DIAGNOSTICS v_rows = ROW_COUNT;
  v_more := v_more OR v_rows >= p_rows;
  IF NOT v_more THEN
    DELETE FROM "millrace"."webhooks" w WHERE w.id = ANY (v_ids[:p_rows]);
    GET DIAGNOSTICS o_webhooks = ROW_COUNT;
    v_more := o_webhooks >= p_rows;
  END IF;

  IF v_erases_runs THEN
    v_more := "millrace"."erase_runs"(p_tenant, p_rows) OR v_more;
  END IF;
  DELETE FROM "millrace"."offsets" o WHERE o.tenant = p_tenant;
  DELETE FROM "millrace"."publish_keys" k USING (
      SELECT o.stream_id, o.key FROM "millrace"."publish_keys" o
        WHERE o.tenant = p_tenant AND o.offsets[1] <= v_through LIMIT p_rows) old
    WHERE k.stream_id = old.stream_id AND k.key = old.key;
  GET DIAGNOSTICS v_rows = ROW_COUNT;
  v_more := v_more OR v_rows >= p_rows;
  DELETE FROM "millrace"."receipts" r WHERE r.id = ANY (ARRAY(
    SELECT o.id FROM "millrace"."receipts" o WHERE o.tenant = p_tenant AND (o.moves OR v_erases_runs) LIMIT p_rows));
  GET DIAGNOSTICS v_rows = ROW_COUNT;
  v_more := v_more OR v_rows >= p_rows;

  -- Events that Millrace has published about the tenant's webhooks, and about deliveries of its events to other
  -- webhooks. They can only be found while the tenant's events exist, or their rows in `failed_events`.
  SELECT s.id INTO v_own FROM "millrace"."streams" s WHERE s.name = 'millrace.webhooks';
  SELECT h.o_horizon, h.o_horizon < h.o_last OR v_undecided INTO v_horizon, v_undecided FROM "millrace"."horizon"(v_own) h;
  -- The second kind has no index. Once `failed_events` is complete, it shows whether there can be any.
  v_is_quoted := EXISTS (SELECT FROM "millrace"."failed_events" f WHERE f.tenant = p_tenant)
    OR EXISTS (SELECT FROM "millrace"."scans" s WHERE s.name = 'old notices' AND s.due_at <> 'infinity');
  SELECT max(n."offset") AS "offset", count(*) AS rows, array_agg(n."offset") FILTER (
      WHERE n.tenant = p_tenant OR (n.type = 'webhook.exhausted' AND (
        SELECT p_tenant = coalesce(
            (SELECT e.tenant FROM "millrace"."events" e WHERE e.stream_id = s.id AND e."offset" = (n.data ->> 'offset')::bigint),
            (SELECT f.tenant FROM "millrace"."failed_events" f WHERE f.stream_id = s.id AND f."offset" = (n.data ->> 'offset')::bigint LIMIT 1))
          FROM "millrace"."streams" s WHERE s.name = n.data ->> 'stream'))
    ) AS offsets INTO v_page
    FROM (
      (SELECT e."offset", e.type, e.data, e.tenant FROM "millrace"."events" e
        WHERE v_is_quoted AND e.stream_id = v_own AND e."offset" > v_notices AND e."offset" <= v_horizon
        ORDER BY e."offset" LIMIT p_rows)
      UNION ALL
      -- without statistics, a range of offsets would make the primary key look better than the index of tenants
      (SELECT e."offset", e.type, e.data, e.tenant FROM "millrace"."events" e
        WHERE NOT v_is_quoted AND e.tenant = p_tenant AND e.stream_id = v_own AND e."offset" + 0 BETWEEN v_notices + 1 AND v_horizon
        ORDER BY e."offset" LIMIT p_rows)) n;
  PERFORM "millrace"."forget_deliveries"(v_own, v_page.offsets) WHERE v_page.offsets IS NOT NULL;
  -- the runs that these events have started, and those that they have called, become the tenant's, for the next step
  IF v_erases_runs AND v_page.offsets IS NOT NULL THEN
    INSERT INTO "millrace"."runs" AS r (id, queue_id, tenant)
      SELECT u.id, u.queue_id, p_tenant FROM (
        SELECT t.id, coalesce((SELECT o.queue_id FROM "millrace"."runs" o WHERE o.id = t.id),
            (SELECT m.queue_id FROM "millrace"."messages" m WHERE m.id = t.id)) AS queue_id
          FROM unnest(("millrace"."run_tree"(ARRAY(
            SELECT e.run_id FROM "millrace"."run_events" e WHERE e.stream_id = v_own AND e."offset" = ANY (v_page.offsets)), true)).o_ids) AS t (id)) u
        WHERE u.queue_id IS NOT NULL ORDER BY u.id
      ON CONFLICT (id) DO UPDATE SET tenant = p_tenant WHERE r.tenant IS NULL;
    v_more := v_more OR FOUND;
  END IF;
  DELETE FROM "millrace"."events" e WHERE e.stream_id = v_own AND e."offset" = ANY (v_page.offsets);
  UPDATE "millrace"."tenants" t SET notices_through = v_page."offset"
    WHERE t.name = p_tenant AND v_page.rows > 0;
  IF v_page.rows >= p_rows THEN
    RETURN;
  END IF;

  -- Its webhooks could be changed until they were deleted, so their history goes on after v_through. It isn't counted.
  SELECT s.id INTO v_audit FROM "millrace"."streams" s WHERE s.name = 'millrace.audit';
  DELETE FROM "millrace"."webhook_changes" c WHERE c."offset" = ANY (ARRAY(
    SELECT o."offset" FROM "millrace"."webhook_changes" o WHERE o.tenant = p_tenant LIMIT p_rows));
  GET DIAGNOSTICS v_rows = ROW_COUNT;
  v_more := v_more OR v_rows >= p_rows;
  v_failed := ARRAY(
    SELECT f.ctid FROM "millrace"."failed_events" f WHERE f.tenant = p_tenant AND f."offset" <= v_through LIMIT p_rows FOR UPDATE);
  FOR v_page IN
    SELECT p.stream_id, array_agg(p."offset") AS offsets FROM (
      (SELECT e.stream_id, e."offset" FROM "millrace"."events" e
        WHERE e.tenant = p_tenant AND e."offset" <= v_through ORDER BY e.stream_id, e."offset" LIMIT p_rows)
      UNION (SELECT e.stream_id, e."offset" FROM "millrace"."events" e
        WHERE e.tenant = ANY (ARRAY[p_tenant]) AND e.stream_id = v_audit ORDER BY e.tenant, e."offset" LIMIT p_rows)
      UNION SELECT f.stream_id, f."offset" FROM "millrace"."failed_events" f WHERE f.ctid = ANY (v_failed)) p
      GROUP BY p.stream_id
  LOOP
    IF "millrace"."forget_deliveries"(v_page.stream_id, v_page.offsets) THEN
      INSERT INTO "millrace"."erased_events" (stream_id, "offset", due_at)
        SELECT v_page.stream_id, o, clock_timestamp() + interval '2 minutes' FROM unnest(v_page.offsets) AS o
        ON CONFLICT DO NOTHING;
    END IF;
    DELETE FROM "millrace"."events" e
      WHERE e.stream_id = v_page.stream_id AND e."offset" = ANY (v_page.offsets);
    GET DIAGNOSTICS v_rows = ROW_COUNT;
    IF v_page.stream_id = v_audit THEN
      v_more := v_more OR v_rows >= p_rows;
    ELSE
      o_events := o_events + v_rows;
    END IF;
  END LOOP;
  DELETE FROM "millrace"."failed_events" f WHERE f.ctid = ANY (v_failed);
  v_more := v_more OR EXISTS (SELECT FROM "millrace"."failed_events" f WHERE f.tenant = p_tenant AND f."offset" <= v_through)
    OR EXISTS (SELECT FROM "millrace"."events" e WHERE e.tenant = p_tenant AND e."offset" <= v_through);
  -- Last, and without waiting: retention and trims lock events before these rows, and may have added some.
  DELETE FROM "millrace"."reader_states" r WHERE r.ctid = ANY (ARRAY(
    SELECT o.ctid FROM "millrace"."reader_states" o WHERE o.tenant = p_tenant AND o.tenant <> '' FOR UPDATE SKIP LOCKED));
  v_undecided := v_undecided OR EXISTS (SELECT FROM "millrace"."reader_states" r WHERE r.tenant = p_tenant AND r.tenant <> '');
  v_undecided := NOT "millrace"."unblock_consumers"() OR v_undecided;

  IF v_more OR o_events >= p_rows THEN
    RETURN;
  END IF;
  o_idle := v_undecided;
  IF NOT v_undecided THEN
    DELETE FROM "millrace"."tenants" t WHERE t.name = p_tenant;
    o_done := true;
  END IF;
END
$$;

REVOKE ALL ON FUNCTION "millrace"."erase_tenant"(text, integer) FROM PUBLIC;
--> statement-breakpoint
-- From drizzle/functions/webhooks/event_deliveries.sql
-- Public: see docs/reference/sql.md. The state of an event at each webhook that selects it.
--
-- The rules are those of `createFates` in src/webhooks/registry/log/delivery-fate.ts, and test/webhooks/delivery/sql-deliveries.ci.test.ts
-- compares the two. Without ROWS, Postgres would expect 1,000 rows from each call, and plan the caller's join for that.
CREATE OR REPLACE FUNCTION "millrace"."event_deliveries"(stream text, event_offset bigint)
RETURNS TABLE (webhook_id text, tenant text, state text, attempts integer, last_status integer, next_attempt_at timestamptz)
LANGUAGE plpgsql STABLE SECURITY DEFINER ROWS 2 SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_incremental_sort = off
SET max_parallel_workers_per_gather = 0 AS $$
DECLARE
  v_stream text COLLATE "default" := stream;
BEGIN
  PERFORM "millrace"."assert_caller"('"millrace"."event_deliveries"');
  RETURN QUERY
    SELECT w.id, w.tenant,
        CASE
          WHEN d.state = 'blocked' THEN 'waiting'
          WHEN d.state IS NOT NULL THEN d.state
          WHEN s.skipped AND s.is_taken IS NOT TRUE THEN 'skipped'
          WHEN (e."offset" <= w."offset" OR (w.settled -> 'done')::jsonb @> to_jsonb(e."offset")
            OR (e."offset" <= (w.settled ->> 'to')::bigint AND NOT (w.settled -> 'open')::jsonb @> to_jsonb(e."offset"))) IS NOT TRUE
            THEN 'waiting'
          WHEN (SELECT true FROM "millrace"."skipped_events" k WHERE k.webhook_id = w.id AND k."offset" = e."offset") THEN 'skipped'
          ELSE 'delivered' END,
        coalesce(d.attempts, "millrace"."logged_attempts"(w.id, e."offset", e.published_at)),
        d.last_status,
        CASE WHEN d.state = 'retrying' THEN coalesce(d.planned_at, d.due_at) END
      FROM "millrace"."events" e
      -- the orders choose the indexes that leave out other tenants' webhooks
      CROSS JOIN LATERAL (
        (SELECT w.id, w.tenant, w."offset", w.settled FROM "millrace"."webhooks" w
          WHERE w.stream_id = e.stream_id AND w.tenant IS NULL ORDER BY "millrace"."format_key"(w.stream_id, w.format), w.tenant)
        UNION ALL
        (SELECT w.id, w.tenant, w."offset", w.settled FROM "millrace"."webhooks" w
          WHERE w.stream_id = e.stream_id AND w.tenant BETWEEN e.tenant AND e.tenant ORDER BY w.tenant, w.id)) w
      LEFT JOIN LATERAL (
        SELECT s.after, s.skipped, s.types, s.filter, e."offset" = ANY (s.taken) AS is_taken
          FROM "millrace"."webhook_spans" s WHERE s.webhook_id = w.id AND s.after < e."offset" ORDER BY s.after DESC LIMIT 1) s ON true
      LEFT JOIN LATERAL (
        SELECT * FROM "millrace"."deliveries" d WHERE d.webhook_id = w.id AND d."offset" = e."offset" LIMIT 1) d ON true
      WHERE e.stream_id = (SELECT t.id FROM "millrace"."streams" t WHERE t.name = v_stream) AND e."offset" = event_offset
        AND (d.state IS NOT NULL OR s.is_taken
          OR (s.after IS NOT NULL AND "millrace"."selects_event"(s.types, s.filter, e.type, e.key, e.data)));
END
$$;

REVOKE ALL ON FUNCTION "millrace"."event_deliveries" FROM PUBLIC;
--> statement-breakpoint
-- From drizzle/functions/tenants/shared_columns.sql
-- The columns with the settings of a webhook, but not its progress. In an installation with several databases, a
-- webhook for all customers has the same settings in each of them.
CREATE OR REPLACE FUNCTION "millrace"."shared_columns"() RETURNS text
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
  RETURN (
    SELECT string_agg(quote_ident(a.attname), ', ' ORDER BY a.attnum) FROM pg_attribute a
      WHERE a.attrelid = '"millrace"."webhooks"'::regclass AND a.attnum > 0 AND NOT a.attisdropped
        AND a.attname <> ALL ('{id,stream_id,offset,due_at,saturated,settled,failing_since,disable_after,
          is_in_outage,slowed_until,slowed_rate,slowdown_ends_at,slowed_since,
          is_slowed_for_backlog,backlog_resumes_at,futile_rounds,took_refused_at,
          seen_through,newest_seen_at,is_reported,audit_offsets,recovery_version,recovered_through,recovering_until,resend,
          lease_token,lease_until,lease_version,takeover_version,takeovers,owner,subscription,expires_at,lost_through}'));
END
$$;
--> statement-breakpoint
-- From drizzle/functions/tenants/export_tenant.sql
-- Returns everything that belongs to a tenant, except its events and keys, as JSON for import_tenant in another
-- database. This includes the latest thousand attempts of each webhook, and 4 MiB of their requests: the newest,
-- and those of failures first.
CREATE OR REPLACE FUNCTION "millrace"."export_tenant"(p_tenant text) RETURNS text
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off AS $$
DECLARE
  v_ids text[] := ARRAY(SELECT w.id FROM "millrace"."webhooks" w WHERE w.tenant = p_tenant);
BEGIN
  RETURN json_build_object(
    'stamp', "millrace"."stamp_of"(p_tenant),
    'streams', (SELECT json_object_agg(s.id, s.name) FROM "millrace"."streams" s),
    'tenants', (SELECT coalesce(json_agg(t), '[]') FROM "millrace"."tenants" t WHERE t.name = p_tenant),
    'webhooks', (SELECT coalesce(json_agg(w), '[]') FROM "millrace"."webhooks" w WHERE w.id = ANY (v_ids)),
    'secrets', (SELECT coalesce(json_agg(k), '[]') FROM "millrace"."webhook_secrets" k WHERE k.webhook_id = ANY (v_ids)),
    'spans', (SELECT coalesce(json_agg(s), '[]') FROM "millrace"."webhook_spans" s WHERE s.webhook_id = ANY (v_ids)),
    'deliveries', (
      SELECT coalesce(json_agg("millrace"."with_answer"(to_json(d))), '[]')
        FROM "millrace"."deliveries" d WHERE d.webhook_id = ANY (v_ids)),
    'saved', (SELECT coalesce(json_agg(s), '[]') FROM "millrace"."saved_deliveries" s WHERE s.webhook_id = ANY (v_ids)),
    'trouble', (
      SELECT coalesce(json_agg("millrace"."with_answer"(d.delivery)), '[]') FROM "millrace"."shared_trouble"(p_tenant) d),
    'attempts', (
      SELECT coalesce(json_agg(a), '[]') FROM unnest(v_ids) AS i (id) CROSS JOIN LATERAL (
        SELECT * FROM "millrace"."attempts" a WHERE a.webhook_id = i.id ORDER BY a.id DESC LIMIT 1000) a),
    'successes', (
      SELECT coalesce(json_agg(s), '[]') FROM unnest(v_ids) AS i (id) CROSS JOIN LATERAL (
        SELECT * FROM "millrace"."successes" s WHERE s.webhook_id = i.id ORDER BY s.id DESC LIMIT 1000) s),
    'requests', (
      SELECT coalesce(json_agg(r.line), '[]') FROM (
        SELECT r AS line, sum(coalesce(octet_length(r.request), 0) + coalesce(octet_length(r.answer), 0) + 200)
            OVER (ORDER BY r.at_once, r.at DESC ROWS UNBOUNDED PRECEDING) AS bytes
          FROM "millrace"."sent_requests" r WHERE r.webhook_id = ANY (v_ids)) r
        WHERE r.bytes <= 4 * 1024 * 1024),
    'skipped', (
      SELECT coalesce(json_object_agg(k.webhook_id, k.offsets), '{}') FROM (
        SELECT k.webhook_id, array_agg(k."offset") AS offsets FROM "millrace"."skipped_events" k
          WHERE k.webhook_id = ANY (v_ids) GROUP BY k.webhook_id) k),
    'changes', (SELECT coalesce(json_agg(c), '[]') FROM "millrace"."webhook_changes" c WHERE c.tenant = p_tenant),
    'receipts', (SELECT coalesce(json_agg(r), '[]') FROM "millrace"."receipts" r WHERE r.tenant = p_tenant AND r.moves),
    'readers', (SELECT coalesce(json_agg(r), '[]') FROM "millrace"."reader_states" r WHERE r.tenant = p_tenant AND r.tenant <> ''),
    'offsets', (SELECT coalesce(json_agg(o), '[]') FROM "millrace"."offsets" o WHERE o.tenant = p_tenant)
  )::text;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/tenants/import_tenant.sql
-- Applies the result of export_tenant, and replaces what an earlier call has imported. The tenant's webhooks are
-- suspended until settle_tenant completes the move. Until then, failed deliveries of its events to webhooks for all
-- customers are postponed. Workers that deliver to those have to know about them before the tenant's first new
-- event, so that events with the same keys wait. So this returns their leases, like begin_departure.
CREATE OR REPLACE FUNCTION "millrace"."import_tenant"(p_tenant text, p_data text) RETURNS text[]
LANGUAGE plpgsql VOLATILE SECURITY DEFINER SET search_path = pg_catalog, pg_temp
SET jit = off AS $$
DECLARE
  v_data CONSTANT json := p_data;
  -- taken out of v_data once: each look into that parses all of it
  v_streams CONSTANT json := v_data -> 'streams';
  v_row json;
  v_line record;
  v_tenant "millrace"."tenants";
  v_webhook "millrace"."webhooks";
  v_offset "millrace"."offsets";
  v_reader "millrace"."reader_states";
  v_attempt "millrace"."attempts";
  v_success "millrace"."successes";
  v_shared text[];
BEGIN
  PERFORM "millrace"."assert_caller"('"millrace"."import_tenant"');
  DELETE FROM "millrace"."successes" s USING "millrace"."webhooks" w WHERE w.tenant = p_tenant AND s.webhook_id = w.id;
  DELETE FROM "millrace"."webhooks" w WHERE w.tenant = p_tenant;
  DELETE FROM "millrace"."offsets" o WHERE o.tenant = p_tenant;
  -- the tenant's events have arrived among those that retention has checked
  DELETE FROM "millrace"."held_ranges" WHERE true;
  DELETE FROM "millrace"."reader_states" r WHERE r.tenant = p_tenant AND r.tenant <> '';
  DELETE FROM "millrace"."tenants" t WHERE t.name = p_tenant;
  FOR v_row IN SELECT * FROM json_array_elements(v_data -> 'tenants') LOOP
    v_tenant := json_populate_record(NULL::"millrace"."tenants", v_row);
    INSERT INTO "millrace"."tenants" VALUES (v_tenant.*);
  END LOOP;
  FOR v_row IN SELECT * FROM json_array_elements(v_data -> 'webhooks') LOOP
    v_webhook := json_populate_record(NULL::"millrace"."webhooks", v_row);
    v_webhook.stream_id := "millrace"."ensure_stream"(v_streams ->> v_webhook.stream_id::text);
    v_webhook.suspended := true;
    -- the other database may not have this column yet
    v_webhook.log_answers := coalesce(v_webhook.log_answers, false);
    v_webhook.lease_token := NULL;
    v_webhook.lease_until := NULL;
    INSERT INTO "millrace"."webhooks" VALUES (v_webhook.*);
  END LOOP;
  INSERT INTO "millrace"."webhook_secrets"
    SELECT * FROM json_populate_recordset(NULL::"millrace"."webhook_secrets", v_data -> 'secrets');
  INSERT INTO "millrace"."webhook_spans"
    SELECT * FROM json_populate_recordset(NULL::"millrace"."webhook_spans", v_data -> 'spans');
  INSERT INTO "millrace"."receipts"
    SELECT * FROM json_populate_recordset(NULL::"millrace"."receipts", v_data -> 'receipts') ON CONFLICT DO NOTHING;
  INSERT INTO "millrace"."webhook_changes"
    SELECT * FROM json_populate_recordset(NULL::"millrace"."webhook_changes", v_data -> 'changes') ON CONFLICT DO NOTHING;
  INSERT INTO "millrace"."deliveries"
    SELECT * FROM json_populate_recordset(NULL::"millrace"."deliveries", v_data -> 'deliveries');
  INSERT INTO "millrace"."saved_deliveries"
    SELECT * FROM json_populate_recordset(NULL::"millrace"."saved_deliveries", v_data -> 'saved');
  INSERT INTO "millrace"."sent_requests"
    SELECT * FROM json_populate_recordset(NULL::"millrace"."sent_requests", v_data -> 'requests');
  INSERT INTO "millrace"."skipped_events" (webhook_id, "offset", stream_id)
    SELECT w.id, o::bigint, w.stream_id FROM json_each(v_data -> 'skipped') k
      JOIN "millrace"."webhooks" w ON w.id = k.key CROSS JOIN LATERAL json_array_elements_text(k.value) AS o;
  FOR v_row IN SELECT * FROM json_array_elements(v_data -> 'offsets') LOOP
    v_offset := json_populate_record(NULL::"millrace"."offsets", v_row);
    v_offset.stream_id := "millrace"."ensure_stream"(v_streams ->> v_offset.stream_id::text);
    INSERT INTO "millrace"."offsets" VALUES (v_offset.*);
  END LOOP;
  FOR v_row IN SELECT * FROM json_array_elements(v_data -> 'readers') LOOP
    v_reader := json_populate_record(NULL::"millrace"."reader_states", v_row);
    v_reader.stream_id := "millrace"."ensure_stream"(v_streams ->> v_reader.stream_id::text);
    INSERT INTO "millrace"."reader_states" VALUES (v_reader.*);
  END LOOP;
  -- the attempts get new ids, in the same order
  FOR v_line IN
    SELECT l.line, l.succeeded FROM (
      SELECT a AS line, false AS succeeded FROM json_array_elements(v_data -> 'attempts') a
      UNION ALL SELECT s, true FROM json_array_elements(v_data -> 'successes') s) l
      ORDER BY (l.line ->> 'id')::bigint
  LOOP
    IF v_line.succeeded THEN
      v_success := json_populate_record(NULL::"millrace"."successes", v_line.line);
      v_success.id := nextval('"millrace"."attempts_id_seq"');
      INSERT INTO "millrace"."successes" VALUES (v_success.*);
    ELSE
      v_attempt := json_populate_record(NULL::"millrace"."attempts", v_line.line);
      v_attempt.id := nextval('"millrace"."attempts_id_seq"');
      INSERT INTO "millrace"."attempts" OVERRIDING SYSTEM VALUE VALUES (v_attempt.*);
    END IF;
  END LOOP;

  DELETE FROM "millrace"."deliveries" d USING "millrace"."shared_trouble"(p_tenant) t
    WHERE d.webhook_id = t.delivery ->> 'webhook_id' AND d."offset" = t."offset";
  WITH arrived AS (
    INSERT INTO "millrace"."deliveries"
      SELECT d.* FROM json_populate_recordset(NULL::"millrace"."deliveries", v_data -> 'trouble') d
        WHERE EXISTS (SELECT FROM "millrace"."webhooks" w WHERE w.id = d.webhook_id)
      RETURNING webhook_id
  )
  SELECT array_agg(DISTINCT a.webhook_id) INTO v_shared FROM arrived a;
  PERFORM "millrace"."note_failed_events"(array_agg(t.stream_id), array_agg(t."offset"), NULL) FROM "millrace"."shared_trouble"(p_tenant) t;
  -- Several tenants can use the same key. So the first delivery in each unit is its head, whichever tenant it
  -- belongs to, and all others wait. The imported ones wait for settle_tenant.
  UPDATE "millrace"."deliveries" d
    SET state = CASE WHEN u.first THEN 'retrying' ELSE 'blocked' END,
      due_at = CASE WHEN u.first AND u.came THEN coalesce(d.due_at, clock_timestamp()) + interval '2400 hours'
        WHEN u.first THEN coalesce(d.due_at, clock_timestamp()) END
    FROM (
      SELECT o.webhook_id, o."offset", e.tenant IS NOT DISTINCT FROM p_tenant AS came,
          o.unit IS NULL OR row_number() OVER (PARTITION BY o.webhook_id, o.unit ORDER BY o."offset") = 1 AS first
        FROM "millrace"."deliveries" o
        JOIN "millrace"."webhooks" w ON w.id = o.webhook_id
        LEFT JOIN "millrace"."events" e ON e.stream_id = w.stream_id AND e."offset" = o."offset"
        WHERE o.webhook_id = ANY (v_shared) AND o.state <> 'dead'
    ) u
    WHERE d.webhook_id = u.webhook_id AND d."offset" = u."offset";
  UPDATE "millrace"."webhooks" w SET lease_version = w.lease_version + 1 WHERE w.id = ANY (v_shared);
  PERFORM "millrace"."wake_webhook"(i) FROM unnest(v_shared) AS i;
  RETURN "millrace"."leases_of"(v_shared);
END
$$;

REVOKE ALL ON FUNCTION "millrace"."import_tenant"(text, text) FROM PUBLIC;
--> statement-breakpoint
-- From drizzle/functions/webhooks/owe_deliveries.sql
-- Notes that somebody has asked to send events again, so that the stop of a resend doesn't take that back (W23). These are the event at
-- p_offset, or else the dead letters of a period, including those that the resend has yet to reach. Call it before they are queued.
CREATE OR REPLACE FUNCTION "millrace"."owe_deliveries"(p_id text, p_offset bigint, p_since timestamptz, p_until timestamptz) RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_incremental_sort = off AS $$
DECLARE
  v_after bigint;
BEGIN
  SELECT (w.resend ->> 'after')::bigint INTO v_after FROM "millrace"."webhooks" w WHERE w.id = p_id AND w.resend IS NOT NULL FOR UPDATE;
  IF NOT FOUND THEN
    RETURN;
  END IF;
  INSERT INTO "millrace"."saved_deliveries" AS s (webhook_id, "offset", is_owed)
    SELECT p_id, p_offset, true WHERE p_offset > v_after
    UNION ALL
    SELECT p_id, d."offset", true FROM "millrace"."deliveries" d
      WHERE p_offset IS NULL AND d.webhook_id = p_id AND d."offset" > v_after AND d.state = 'dead'
        AND d.updated_at >= p_since AND d.updated_at < p_until
    ON CONFLICT (webhook_id, "offset") DO UPDATE SET is_owed = true WHERE NOT s.is_owed;
  UPDATE "millrace"."saved_deliveries" s SET is_owed = true
    WHERE p_offset IS NULL AND s.webhook_id = p_id AND NOT s.is_owed
      AND (s.delivery ->> 'updated_at')::timestamptz >= p_since AND (s.delivery ->> 'updated_at')::timestamptz < p_until;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/webhooks/recover_webhook.sql
-- One step of `webhooks.recover` (W22): queues the next p_limit of a webhook's stored deliveries, oldest first. The last step turns a
-- disabled webhook on. Returns no row if there is no such webhook.
--
-- Between steps, the webhook pauses, or a key's newer events would pass the dead letters of a later step. If no step follows, the
-- pause ends by itself, and the next call begins anew. For five seconds after the last of several steps, a call queues nothing: it
-- comes from a second caller, who was told that there is more, and would count every event again.
--
-- The lease stays, so that its worker can save what it has sent. That worker notices the version, which grows by p_version_step.
CREATE OR REPLACE FUNCTION "millrace"."recover_webhook"(p_id text, p_limit integer, p_version_step integer)
RETURNS TABLE (o_resent integer, o_has_more boolean, o_turned_on boolean, o_stream_id integer, o_tenant text)
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_incremental_sort = off AS $$
DECLARE
  -- import_tenant postpones deliveries beyond this, while another database may still send them
  v_postponed CONSTANT timestamptz := clock_timestamp() + interval '1200 hours';
  v_webhook record;
  v_row record;
  v_through bigint;
  v_pause_until timestamptz;
BEGIN
  SELECT w.stream_id, w.tenant, w.ordering, w."offset", w.state = 'disabled' AS is_disabled,
      w.recovered_through IS NULL AND w.recovering_until > clock_timestamp() AND w.state <> 'disabled' AS has_just_ended,
      -- while nothing was sent, the earlier steps still hold
      CASE WHEN w.recovering_until > CASE w.state WHEN 'active' THEN clock_timestamp() ELSE w.updated_at END THEN w.recovered_through END AS through
    INTO v_webhook FROM "millrace"."webhooks" w WHERE w.id = p_id FOR UPDATE;
  IF NOT FOUND THEN
    RETURN;
  END IF;
  -- null selects no delivery
  v_through := CASE WHEN v_webhook.has_just_ended THEN NULL ELSE coalesce(v_webhook.through, -1) END;
  PERFORM "millrace"."owe_deliveries"(p_id, NULL, '-infinity', 'infinity') WHERE v_through = -1;
  o_resent := 0;
  FOR v_row IN
    SELECT d.*, e.key, e."offset" IS NOT NULL AS is_stored FROM (
        SELECT d."offset", d.state, d.unit, d.attempts, greatest(d.planned_at, d.due_at) AS attempt_at FROM "millrace"."deliveries" d
          WHERE d.webhook_id = p_id AND d."offset" > v_through ORDER BY d."offset" LIMIT p_limit) d
      LEFT JOIN LATERAL (
        SELECT e."offset", e.key FROM "millrace"."events" e WHERE e.stream_id = v_webhook.stream_id AND e."offset" = d."offset" OFFSET 0) e ON true
  LOOP
    v_through := v_row."offset";
    -- An event that was given up before its turn would pass the earlier ones of its key, which are still in the stream.
    CONTINUE WHEN v_row.state = 'dead' AND (NOT v_row.is_stored
      OR (v_row."offset" > v_webhook."offset" AND v_row.attempts = 0 AND v_row.unit IS NULL));
    CONTINUE WHEN v_row.attempt_at > v_postponed;
    o_resent := o_resent + v_row.is_stored::integer;
    CONTINUE WHEN v_row.state = 'blocked';
    PERFORM "millrace"."recover_delivery"(p_id, v_row."offset",
      -- a redrive takes a delivery out of its unit
      coalesce(v_row.unit, CASE v_webhook.ordering WHEN 'stream' THEN '' WHEN 'key' THEN v_row.key END),
      CASE WHEN v_row.state = 'dead' THEN 0
        -- Its time has passed, so it can't be early. It repeats its last attempt instead, or each call would cost one after a 410.
        WHEN v_webhook.is_disabled AND v_row.attempt_at <= clock_timestamp() THEN greatest(v_row.attempts - 1, 0)
        ELSE v_row.attempts END);
  END LOOP;

  PERFORM FROM "millrace"."deliveries" d WHERE d.webhook_id = p_id AND d."offset" > v_through ORDER BY d."offset" LIMIT 1;
  o_has_more := FOUND;
  v_pause_until := CASE WHEN o_has_more THEN clock_timestamp() + interval '30 seconds' END;
  IF v_through >= 0 THEN
    UPDATE "millrace"."webhooks" w
      SET lease_version = w.lease_version + p_version_step, recovery_version = w.lease_version + p_version_step,
        recovered_through = CASE WHEN o_has_more THEN v_through END,
        recovering_until = coalesce(v_pause_until, CASE WHEN v_webhook.through IS NOT NULL THEN clock_timestamp() + interval '5 seconds' END),
        slowed_until = greatest(nullif(w.slowed_until, w.recovering_until),
          CASE WHEN o_resent > 0 OR w.slowed_until = w.recovering_until THEN v_pause_until END),
        due_at = (SELECT d.due_at FROM "millrace"."deliveries" d WHERE d.webhook_id = p_id AND d.state = 'retrying' ORDER BY d.due_at LIMIT 1)
      WHERE w.id = p_id;
  END IF;
  o_turned_on := v_webhook.is_disabled AND NOT o_has_more;
  IF o_turned_on THEN
    UPDATE "millrace"."webhooks" w SET state = 'active', state_reason = NULL, disable_after = NULL, updated_at = clock_timestamp()
      WHERE w.id = p_id;
  END IF;
  PERFORM "millrace"."wake_webhook"(p_id), "millrace"."wake_stream"(v_webhook.stream_id);
  o_stream_id := v_webhook.stream_id;
  o_tenant := v_webhook.tenant;
  RETURN NEXT;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/webhooks/seek_deliveries.sql
-- The part of a seek that changes the stored deliveries of a webhook, which the caller has locked. It deletes those after
-- p_offset. With p_skip, the earlier ones become dead letters (W13). Returns how many still wait.
--
-- This is a function for its new snapshot: that of the seek lacks what a flush wrote while it waited for the lock. It publishes
-- no `webhook.exhausted`, because somebody has asked for these dead letters, and there can be millions.
CREATE OR REPLACE FUNCTION "millrace"."seek_deliveries"(p_id text, p_offset bigint, p_skip boolean) RETURNS bigint
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET enable_seqscan = off SET plan_cache_mode = force_custom_plan AS $$
BEGIN
  -- earlier releases only call this function, and what a resend has saved is wrong after their seek
  UPDATE "millrace"."webhooks" w SET resend = NULL WHERE w.id = p_id AND w.resend IS NOT NULL;
  DELETE FROM "millrace"."deliveries" d WHERE d.webhook_id = p_id AND d."offset" > p_offset;
  IF NOT p_skip THEN
    RETURN (SELECT count(*) FROM "millrace"."deliveries" d WHERE d.webhook_id = p_id AND d.state <> 'dead');
  END IF;
  UPDATE "millrace"."deliveries" d
    SET state = 'dead', due_at = NULL, format_error = NULL, format_failing_since = NULL, updated_at = clock_timestamp(),
        is_given_up = true, has_one_try = NULL, last_error = 'skipped by a seek' || coalesce('; last error: ' || d.last_error, '')
    WHERE d.webhook_id = p_id AND d.state <> 'dead';
  UPDATE "millrace"."webhooks" w SET due_at = NULL WHERE w.id = p_id;
  RETURN 0;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/webhooks/seek_webhook.sql
-- Moves a locked webhook to p_offset, with its spans and its deliveries. Returns how many earlier deliveries still wait.
--
-- A running resend ends first. So a second seek back has the first one's origin, and a seek forward skips no event that was delivered
-- before the resend (W23). With p_skip, it keeps none of its repeats, which would become dead letters.
CREATE OR REPLACE FUNCTION "millrace"."seek_webhook"(p_id text, p_offset bigint, p_skip boolean) RETURNS bigint
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_incremental_sort = off AS $$
DECLARE
  -- a role whose grants were written by hand may lack these, and then its seek can't be stopped
  v_may_save CONSTANT boolean := has_table_privilege('"millrace"."saved_deliveries"', 'INSERT')
    AND has_table_privilege('"millrace"."events"', 'SELECT');
  v_webhook record;
  v_resend jsonb;
  v_waiting bigint;
BEGIN
  IF v_may_save THEN
    PERFORM "millrace"."end_resend"(p_id, CASE WHEN p_skip THEN 0 ELSE p_offset END);
    DELETE FROM "millrace"."saved_deliveries" s WHERE s.webhook_id = p_id;
  END IF;
  SELECT w."offset", w.types, w.filter INTO v_webhook FROM "millrace"."webhooks" w WHERE w.id = p_id;
  IF p_offset < v_webhook."offset" AND v_may_save THEN
    v_resend := "millrace"."begin_resend"(p_id, p_offset);
  ELSIF p_offset > v_webhook."offset" THEN
    INSERT INTO "millrace"."webhook_spans" (webhook_id, after, skipped, types, filter, taken)
      VALUES (p_id, v_webhook."offset", true, v_webhook.types, v_webhook.filter, ARRAY(
        SELECT d."offset" FROM "millrace"."deliveries" d WHERE d.webhook_id = p_id AND d."offset" > v_webhook."offset" AND d."offset" <= p_offset
        UNION ALL SELECT e.o_offset FROM "millrace"."sent_events"(p_id, v_webhook."offset", p_offset) e WHERE v_may_save))
      ON CONFLICT (webhook_id, after) DO UPDATE SET skipped = true, types = excluded.types, filter = excluded.filter, taken = excluded.taken;
  END IF;
  DELETE FROM "millrace"."webhook_spans" s WHERE s.webhook_id = p_id AND s.after >= p_offset;
  INSERT INTO "millrace"."webhook_spans" (webhook_id, after, types, filter)
    SELECT w.id, p_offset, w.types, w.filter FROM "millrace"."webhooks" w WHERE w.id = p_id;
  v_waiting := "millrace"."seek_deliveries"(p_id, p_offset, p_skip);
  UPDATE "millrace"."webhooks" w SET "offset" = p_offset, settled = NULL, resend = v_resend WHERE w.id = p_id;
  RETURN v_waiting;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/tenants/suspend_tenant_2.sql
-- Suspends or resumes a tenant. This marks each of its webhooks, which keep their own state. Returns the webhooks
-- that are currently being delivered to, at most 100. Null: there is no such tenant to resume. p_by is for audit_webhooks.
CREATE OR REPLACE FUNCTION "millrace"."suspend_tenant_2"(p_tenant text, p_suspended boolean, p_by json) RETURNS text[]
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  v_erasing boolean;
  v_ids text[];
  v_changed record;
BEGIN
  PERFORM "millrace"."assert_resident"(ARRAY[p_tenant]);
  IF p_suspended THEN
    INSERT INTO "millrace"."tenants" (name) VALUES (p_tenant) ON CONFLICT DO NOTHING;
  END IF;
  UPDATE "millrace"."tenants" t
    SET suspended_at = CASE WHEN p_suspended THEN coalesce(t.suspended_at, clock_timestamp()) END
    WHERE t.name = p_tenant
    RETURNING t.erasing_since IS NOT NULL INTO v_erasing;
  IF NOT FOUND THEN
    RETURN NULL;
  END IF;
  IF v_erasing THEN
    RAISE EXCEPTION 'the tenant is being erased' USING ERRCODE = 'MR005';
  END IF;
  v_ids := ARRAY(SELECT w.o_id FROM "millrace"."webhooks_of_tenants"(ARRAY[p_tenant]) w);
  WITH changed AS (
    UPDATE "millrace"."webhooks" w SET suspended = p_suspended, updated_at = clock_timestamp()
      WHERE w.id = ANY (v_ids) AND w.suspended <> p_suspended RETURNING w.id, w.stream_id, w.tenant
  )
  SELECT array_agg(c.id) AS ids, array_agg(c.stream_id) AS stream_ids, array_agg(c.tenant) AS tenants INTO v_changed FROM changed c;
  PERFORM "millrace"."audit_webhooks_2"('webhook.updated', p_by, '{suspended}', v_changed.ids, v_changed.stream_ids, v_changed.tenants, NULL);
  PERFORM "millrace"."wake_webhook"(w.id) FROM "millrace"."webhooks" w
    WHERE w.id = ANY (v_ids) AND (NOT p_suspended OR w.lease_until > clock_timestamp());
  RETURN ARRAY(
    SELECT w.id FROM "millrace"."webhooks" w
      WHERE w.id = ANY (v_ids) AND w.lease_until > clock_timestamp() LIMIT 100);
END
$$;
--> statement-breakpoint
-- From drizzle/functions/tenants/trim_copy.sql
-- Deletes what import_events has copied here, if a trim or an erasure has deleted the original since. p_offsets is the
-- result of first_offsets in the tenant's database, and p_key_offset the lowest offset of its idempotency keys there.
CREATE OR REPLACE FUNCTION "millrace"."trim_copy"(p_tenant text, p_offsets text, p_key_offset bigint) RETURNS void
LANGUAGE plpgsql VOLATILE SECURITY DEFINER SET search_path = pg_catalog, pg_temp
SET jit = off AS $$
DECLARE
  v_offsets CONSTANT jsonb := p_offsets;
  v_all CONSTANT bigint := 9223372036854775807;
  v_stream record;
BEGIN
  PERFORM "millrace"."assert_caller"('"millrace"."trim_copy"');
  IF NOT coalesce((SELECT p.away FROM "millrace"."placements" p WHERE p.tenant = p_tenant),
      (SELECT NOT i.home FROM "millrace"."installation" i)) THEN
    RAISE EXCEPTION 'the tenant lives in this database' USING ERRCODE = 'MR005';
  END IF;
  FOR v_stream IN SELECT s.id, coalesce((v_offsets ->> s.name)::bigint, v_all) AS kept FROM "millrace"."streams" s LOOP
    DELETE FROM "millrace"."events" e
      WHERE e.tenant = p_tenant AND e.stream_id = v_stream.id AND e."offset" < v_stream.kept;
  END LOOP;
  DELETE FROM "millrace"."webhook_changes" c
    WHERE c.tenant = p_tenant AND c."offset" < coalesce((v_offsets ->> 'millrace.audit')::bigint, v_all);
  DELETE FROM "millrace"."publish_keys" k WHERE k.tenant = p_tenant AND k.offsets[1] < coalesce(p_key_offset, v_all);
END
$$;

REVOKE ALL ON FUNCTION "millrace"."trim_copy"(text, text, bigint) FROM PUBLIC;
--> statement-breakpoint
-- From drizzle/functions/webhooks/webhook_history.sql
-- Public: see docs/reference/sql.md. The changes of webhooks that millrace.audit still has, with their URLs.
CREATE OR REPLACE FUNCTION "millrace"."webhook_history"(for_tenant text DEFAULT NULL)
RETURNS TABLE (changed_at timestamptz, webhook_id text, tenant text, type text, fields text[], state text,
  by_kind text, by_name text, by_customer boolean, url_from text, url_to text)
LANGUAGE plpgsql STABLE SECURITY DEFINER SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_custom_plan AS $$
DECLARE
  v_tenant text COLLATE "default" := for_tenant;
  v_stream_id integer;
BEGIN
  PERFORM "millrace"."assert_caller"('"millrace"."webhook_history"');
  SELECT s.id INTO v_stream_id FROM "millrace"."streams" s WHERE s.name = 'millrace.audit';
  RETURN QUERY
    SELECT e.published_at, e.key, e.tenant, e.type, ARRAY(SELECT json_array_elements_text(e.data -> 'fields')), e.data ->> 'state',
        e.data -> 'by' ->> 'kind', e.data -> 'by' ->> 'name', (e.data -> 'by' ->> 'isCustomer')::boolean, c.old_url, c.new_url
      FROM "millrace"."events" e LEFT JOIN "millrace"."webhook_changes" c ON c."offset" = e."offset"
      WHERE e.stream_id = v_stream_id AND (v_tenant IS NULL OR e.tenant = v_tenant)
      ORDER BY e."offset";
END
$$;

REVOKE ALL ON FUNCTION "millrace"."webhook_history" FROM PUBLIC;
