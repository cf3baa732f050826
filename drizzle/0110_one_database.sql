-- Compatible with processes that know 0097_older_grants.
-- The next release runs: DROP TABLE "millrace"."placements" CASCADE;
--> statement-breakpoint
-- The next release runs: ALTER TABLE "millrace"."installation" DROP COLUMN "database_name";
--> statement-breakpoint
-- The next release runs: ALTER TABLE "millrace"."installation" DROP COLUMN "home";
--> statement-breakpoint
-- The next release runs: ALTER TABLE "millrace"."installation" DROP COLUMN "shared_stamp";
--> statement-breakpoint
-- The next release runs: ALTER TABLE "millrace"."installation" DROP COLUMN "placement_change";
--> statement-breakpoint
-- The next release runs: ALTER TABLE "millrace"."receipts" DROP COLUMN "moves";
--> statement-breakpoint
-- The next release runs: ALTER TABLE "millrace"."tenants" DROP COLUMN "erases_runs";
--> statement-breakpoint
-- The next release runs: DROP SEQUENCE "millrace"."offset_range";
--> statement-breakpoint
-- The next release runs: DROP SEQUENCE "millrace"."placement_change";
--> statement-breakpoint
-- From drizzle/functions/base/highest_number.sql
-- The highest number from a sequence that a row still has; null: there is none.
CREATE OR REPLACE FUNCTION "millrace"."highest_number"(p_sequence text) RETURNS bigint
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off AS $$
BEGIN
  RETURN CASE p_sequence
    WHEN 'messages_id_seq' THEN greatest(
      (SELECT max(m.id) FROM "millrace"."messages" m),
      (SELECT max(r.id) FROM "millrace"."runs" r),
      (SELECT max(d.id) FROM "millrace"."dead_letters" d),
      (SELECT max(s.run_id) FROM "millrace"."steps" s),
      (SELECT -min(f.rank) FROM "millrace"."queue_fronts" f))
    WHEN 'lock_fence' THEN (SELECT max(l.fence) FROM "millrace"."locks" l)
    WHEN 'attempts_id_seq' THEN greatest(
      (SELECT max(a.id) FROM "millrace"."attempts" a),
      -- With many quiet customers, reading the whole log costs less than a search for each. A page has about 20 webhooks.
      CASE WHEN pg_relation_size('"millrace"."successes"') < 20 * pg_relation_size('"millrace"."webhooks"')
        THEN (SELECT max(s.id) FROM "millrace"."successes" s)
        ELSE (SELECT max((SELECT max(s.id) FROM "millrace"."successes" s WHERE s.webhook_id = w.id)) FROM "millrace"."webhooks" w) END)
    WHEN 'fan_outs_id_seq' THEN (SELECT max(f.id) FROM "millrace"."fan_outs" f)
    WHEN 'backlog_id_seq' THEN (SELECT max(b.id) FROM "millrace"."backlog" b)
    WHEN 'streams_id_seq' THEN (SELECT max(s.id) FROM "millrace"."streams" s)
    WHEN 'queues_id_seq' THEN (SELECT max(q.id) FROM "millrace"."queues" q)
    WHEN 'deployments_id_seq' THEN (SELECT max(d.id) FROM "millrace"."deployments" d)
  END;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/base/sequence_states.sql
-- The sequences that continue_sequences protects. o_last is the last number that each has given out here, o_highest the
-- highest that the tables know of, and o_gap how far it jumps. Without p_scan, o_highest only comes from sequence_marks.
--
-- Offsets have their own rules: see continue_offsets. The ids of queued_changes never outlive their transaction.
CREATE OR REPLACE FUNCTION "millrace"."sequence_states"(p_scan boolean)
RETURNS TABLE (o_name text, o_last bigint, o_highest bigint, o_gap bigint)
LANGUAGE plpgsql VOLATILE SECURITY DEFINER SET search_path = pg_catalog, pg_temp
SET jit = off AS $$
BEGIN
  FOR o_name, o_gap IN VALUES
    ('messages_id_seq', 1000000), ('lock_fence', 1000000), ('attempts_id_seq', 1000000), ('fan_outs_id_seq', 1000000),
    ('backlog_id_seq', 1000000),
    -- these only have 31 bits
    ('streams_id_seq', 10000), ('queues_id_seq', 10000), ('deployments_id_seq', 10000)
  LOOP
    o_highest := coalesce((SELECT k.reached FROM "millrace"."sequence_marks" k WHERE k.name = o_name), 0);
    IF p_scan THEN
      o_highest := greatest(o_highest, "millrace"."highest_number"(o_name));
    END IF;
    -- after the tables, so that a number that is taken meanwhile doesn't make the sequence look behind
    EXECUTE format('SELECT s.last_value - (NOT s.is_called)::integer FROM "millrace".%I s', o_name) INTO o_last;
    RETURN NEXT;
  END LOOP;
END
$$;

REVOKE ALL ON FUNCTION "millrace"."sequence_states"(boolean) FROM PUBLIC;
--> statement-breakpoint
-- From drizzle/functions/base/continue_sequences.sql
-- The part of continue_offsets for all other sequences (D1): if the server has a history that the installation doesn't
-- know yet, each jumps. Every session calls this before it takes its first number. With p_repair, a sequence that is behind
-- its tables jumps too, whatever the history.
--
-- It often runs in a user's transaction, which may stay open or roll back. So it writes no row and keeps no lock. The
-- sequence continued_history says which change of the history was dealt with, because a rollback doesn't undo setval.
CREATE OR REPLACE FUNCTION "millrace"."continue_sequences"(p_repair boolean) RETURNS void
LANGUAGE plpgsql VOLATILE SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  v_history text := "millrace"."server_history"();
  -- null: the history is known
  v_change bigint := (
    SELECT hashtextextended(concat_ws(' ', i.server_history, i.gap_through, v_history), 0) & 9223372036854775807
      FROM "millrace"."installation" i WHERE i.server_history <> v_history);
  v_done regclass := '"millrace"."continued_history"';
  v_is_new boolean;
BEGIN
  IF p_repair OR v_change <> coalesce(pg_sequence_last_value(v_done), 0) THEN
    BEGIN
      PERFORM pg_advisory_xact_lock(hashtextextended('"millrace".continued_history', 0));
      v_is_new := v_change <> coalesce(pg_sequence_last_value(v_done), 0);
      PERFORM setval(q.seqrelid, least(greatest(s.o_last, s.o_highest) + s.o_gap, q.seqmax))
        FROM "millrace"."sequence_states"(true) s
        JOIN pg_sequence q ON q.seqrelid = format('"millrace".%I', s.o_name)::regclass::oid
        WHERE s.o_highest > s.o_last OR v_is_new;
      IF v_is_new THEN
        PERFORM setval(v_done, v_change);
      END IF;
      -- rolling this block back releases its locks
      RAISE SQLSTATE 'MR000';
    EXCEPTION WHEN SQLSTATE 'MR000' THEN NULL;
    END;
  END IF;
  PERFORM set_config(btrim('"millrace"', '"') || '.sequences', 'continued', false);
END
$$;

REVOKE ALL ON FUNCTION "millrace"."continue_sequences"(boolean) FROM PUBLIC;
--> statement-breakpoint
-- From drizzle/functions/runs/is_abandoned.sql
-- Whether the fan-outs of a run have to stop: it has failed or was cancelled, or its tenant is being erased. After its
-- success they go on, like a called run.
CREATE OR REPLACE FUNCTION "millrace"."is_abandoned"(p_id bigint) RETURNS boolean
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_incremental_sort = off AS $$
BEGIN
  RETURN NOT EXISTS (
    SELECT FROM "millrace"."runs" r WHERE r.id = p_id AND coalesce(r.state, '') NOT IN ('failed', 'cancelled')
      AND (SELECT t.erasing_since FROM "millrace"."tenants" t WHERE t.name = r.tenant) IS NULL);
END
$$;
--> statement-breakpoint
-- From drizzle/functions/runs/send_end_hooks.sql
-- Sends a run of `onEnd` for each of these runs, which this transaction has ended (R21). It reads the endings from `runs`, so call it
-- when they are complete. p_headers are those of their messages. It skips the runs of hooks, and of a tenant that is being erased.
--
-- The hook is a job of its own, so the limits of the other don't apply, and code that lacks it never claims it. Its key keeps the
-- endings of one run in order. Its data is a copy, because the run may be retried or removed before the hook starts:
-- src/app/jobs/end-hook.ts reads it.
CREATE OR REPLACE FUNCTION "millrace"."send_end_hooks"(p_ids bigint[], p_headers json[]) RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_hashjoin = off SET enable_mergejoin = off SET enable_nestloop = on AS $$
DECLARE
  v_batch record;
  v_job jsonb;
BEGIN
  -- in batches, because an array holds at most 1 GB
  FOR v_first IN 1..coalesce(cardinality(p_ids), 0) BY 100 LOOP
    FOR v_batch IN
      SELECT q.end_hook_id AS queue_id, array_agg(r.type) AS types, array_agg('run ' || r.id) AS keys,
          array_agg("millrace"."hook_headers"(u.headers, r.id, r.key, r.error)) AS headers,
          array_agg(format('{"run":{"id":%s,"state":"%s",%s"error":%s},"data":%s}', r.id, r.state, '"result":' || r.result::text || ',',
            coalesce(to_json(r.error), 'null'), "millrace"."data_of"(r.id, r.data))) AS data
        FROM unnest(p_ids[v_first:v_first + 99], p_headers[v_first:v_first + 99]) AS u (id, headers)
        CROSS JOIN LATERAL (SELECT * FROM "millrace"."runs" r WHERE r.id BETWEEN u.id AND u.id ORDER BY r.id LIMIT 1) r
        CROSS JOIN LATERAL (SELECT q.end_hook_id FROM "millrace"."queues" q WHERE q.id = r.queue_id OFFSET 0) q
        WHERE q.end_hook_id IS NOT NULL AND u.headers ->> 'millrace-failed-run' IS NULL
          AND (SELECT t.erasing_since FROM "millrace"."tenants" t WHERE t.name = r.tenant) IS NULL
        GROUP BY q.end_hook_id
    LOOP
      SELECT j.declaration INTO v_job FROM "millrace"."jobs" j WHERE j.queue_id = v_batch.queue_id;
      PERFORM "millrace"."send_messages"(v_job ->> 'name', v_batch.data, v_batch.types, v_batch.keys, v_batch.headers,
        NULL, NULL, NULL, ARRAY[(v_job ->> 'maxAttempts')::bigint], ARRAY[(v_job ->> 'leaseMs')::bigint],
        ARRAY[(v_job #>> '{backoff,baseMs}')::bigint], ARRAY[(v_job #>> '{backoff,maxMs}')::bigint],
        ARRAY[(v_job #>> '{backoff,factor}')::double precision], NULL, NULL, NULL);
      PERFORM "millrace"."wake_queue"(v_batch.queue_id);
    END LOOP;
  END LOOP;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/events/continue_offsets.sql
-- Makes sure that no offset is used twice, and that new offsets are higher than any that a reader has passed. After
-- a failover that lost the last commits, in a restored copy, or after a logical migration, the sequence can be too
-- low. So every session calls this before its first publish: if the server has a history that the installation
-- doesn't know yet, new offsets start a million above the highest one that is saved anywhere. The row's lock makes
-- other sessions wait, so nobody takes offsets in the meantime. continue_sequences does the same for all other numbers.
--
-- With p_repair, it also checks if the history is the same, in case the sequence or tables were restored by hand.
-- Then others may be publishing, and raise_offsets waits for them. Returns the last offset before the gap that it
-- created, and the last one in it; null if there was no need for one.
CREATE OR REPLACE FUNCTION "millrace"."continue_offsets"(
  p_repair boolean,
  OUT o_after bigint,
  OUT o_through bigint
)
LANGUAGE plpgsql VOLATILE SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  v_history text := "millrace"."server_history"();
  v_known text;
  v_last bigint;
  v_gap bigint;
BEGIN
  SELECT i.server_history INTO v_known FROM "millrace"."installation" i;
  -- before the history is stored, because that tells other sessions that all sequences have jumped
  PERFORM "millrace"."continue_sequences"(p_repair OR v_known <> v_history);
  IF v_known <> v_history OR (p_repair AND "millrace"."highest_offset"() > "millrace"."last_offset"()) THEN
    SELECT i.server_history INTO v_known FROM "millrace"."installation" i FOR UPDATE;
    v_last := "millrace"."last_offset"();
    v_gap := greatest("millrace"."highest_offset"() - v_last, 0);
    IF v_known <> v_history THEN
      o_through := v_last + v_gap + 1000000;
      PERFORM setval('"millrace"."event_offset"', o_through);
    ELSIF v_gap > 0 THEN
      SELECT r.o_through INTO o_through FROM "millrace"."raise_offsets"(v_last + v_gap) r;
    END IF;
    IF o_through IS NOT NULL THEN
      o_after := v_last;
      -- a move leaves the sequence behind, but loses none of the events that readers have passed
      UPDATE "millrace"."installation" SET gap_through = o_through, gap_at = clock_timestamp(),
        gap_after = greatest(o_after, (SELECT max(h.horizon) FROM "millrace"."horizon_marks" h),
          (SELECT max((SELECT max(e."offset") FROM "millrace"."events" e WHERE e.stream_id = s.id)) FROM "millrace"."streams" s)),
        server_history = CASE WHEN server_history IS NOT NULL THEN v_history END
        WHERE singleton = 1;
    END IF;
  END IF;
  IF p_repair THEN
    PERFORM "millrace"."mark_sequences"();
    -- events that were put back by hand
    UPDATE "millrace"."streams" s SET starts_after = 0 WHERE s.starts_after > 0 AND s.starts_after >= (
      SELECT e."offset" FROM "millrace"."events" e WHERE e.stream_id = s.id ORDER BY e."offset" LIMIT 1);
  END IF;
  PERFORM set_config(btrim('"millrace"', '"') || '.offsets', 'continued', false);
END
$$;

REVOKE ALL ON FUNCTION "millrace"."continue_offsets"(boolean) FROM PUBLIC;
--> statement-breakpoint
-- From drizzle/functions/base/ensure_tenant.sql
-- Makes sure that a tenant exists before it gets a webhook or a key, and returns whether it is suspended. Until the
-- caller commits, the tenant can't be suspended, resumed or erased, so those functions also see the new webhook or
-- key.
CREATE OR REPLACE FUNCTION "millrace"."ensure_tenant"(p_tenant text) RETURNS boolean
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  v_suspended boolean;
  v_erasing boolean;
BEGIN
  LOOP
    SELECT t.suspended_at IS NOT NULL, t.erasing_since IS NOT NULL INTO v_suspended, v_erasing
      FROM "millrace"."tenants" t WHERE t.name = p_tenant FOR SHARE;
    EXIT WHEN FOUND;
    INSERT INTO "millrace"."tenants" (name) VALUES (p_tenant) ON CONFLICT DO NOTHING;
  END LOOP;
  IF v_erasing THEN
    RAISE EXCEPTION 'the tenant is being erased' USING ERRCODE = 'MR005';
  END IF;
  RETURN v_suspended;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/events/put_source.sql
-- Creates or replaces a source. Its stream may get the default_retention. Without p_sealed, the source is declared in
-- code. The two kinds never replace each other: then it returns false.
--
-- If typeVersion is null, a source keeps its own, and a new one gets 2. Earlier releases send none, and only know 1.
CREATE OR REPLACE FUNCTION "millrace"."put_source"(p_source json, p_sealed text) RETURNS boolean
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  v_type_version integer := p_source ->> 'typeVersion';
  v_put boolean;
BEGIN
  IF p_sealed IS NOT NULL AND p_source ->> 'tenant' IS NOT NULL THEN
    PERFORM "millrace"."ensure_tenant"(p_source ->> 'tenant');
  END IF;
  INSERT INTO "millrace"."sources" AS s (name, provider, stream, tenant, hmac, endpoint_id, sealed, type_version)
    SELECT n.*, p_sealed, coalesce(v_type_version, CASE WHEN p_source -> 'typeVersion' IS NULL THEN 1 ELSE 2 END) FROM json_to_record(p_source)
      AS n (name text, provider text, stream text, tenant text, hmac json, "endpointId" text)
    ON CONFLICT (name) DO UPDATE
      SET provider = excluded.provider, stream = excluded.stream, tenant = excluded.tenant, hmac = excluded.hmac,
        endpoint_id = excluded.endpoint_id, sealed = excluded.sealed, version = excluded.version,
        type_version = coalesce(v_type_version, s.type_version)
      WHERE (s.sealed IS NULL) = (p_sealed IS NULL);
  v_put := FOUND;
  -- an app uses its declaration in any case
  IF v_put OR p_sealed IS NULL THEN
    PERFORM "millrace"."default_retention"(p_source ->> 'stream');
  END IF;
  RETURN v_put;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/tenants/begin_tenant_erasure.sql
-- Starts to erase a tenant, or finds that this has already started. From now on, nothing is sent to its webhooks,
-- its keys and sources are deleted, and it can't get new ones until it is erased. Events that are published after this stay.
-- Returns the webhooks that are currently being delivered to, at most 100.
CREATE OR REPLACE FUNCTION "millrace"."begin_tenant_erasure"(p_tenant text) RETURNS text[]
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  v_ids text[];
BEGIN
  INSERT INTO "millrace"."tenants" (name) VALUES (p_tenant) ON CONFLICT DO NOTHING;
  UPDATE "millrace"."tenants" t
    SET erasing_since = clock_timestamp(), erase_through = "millrace"."last_offset"(), notices_through = 0
    WHERE t.name = p_tenant AND t.erasing_since IS NULL;
  v_ids := ARRAY(SELECT w.o_id FROM "millrace"."webhooks_of_tenants"(ARRAY[p_tenant]) w);
  UPDATE "millrace"."webhooks" w SET suspended = true WHERE w.id = ANY (v_ids) AND NOT w.suspended;
  DELETE FROM "millrace"."sources" s WHERE s.tenant = p_tenant;
  DELETE FROM "millrace"."api_keys" k WHERE k.tenant = p_tenant;
  IF FOUND THEN
    PERFORM pg_notify(btrim('"millrace"', '"') || '.wake', 'k');
  END IF;
  PERFORM "millrace"."wake_webhook"(w.id) FROM "millrace"."webhooks" w
    WHERE w.id = ANY (v_ids) AND w.lease_until > clock_timestamp();
  -- if the caller doesn't finish, housekeeping continues within a minute
  PERFORM "millrace"."wake_stream"(s.id) FROM "millrace"."streams" s WHERE s.name = 'millrace.webhooks';
  RETURN ARRAY(
    SELECT w.id FROM "millrace"."webhooks" w
      WHERE w.id = ANY (v_ids) AND w.lease_until > clock_timestamp() LIMIT 100);
END
$$;
--> statement-breakpoint
-- From drizzle/functions/base/hold_tenants.sql
-- Like ensure_tenant, for many tenants, of which one that is refused doesn't stop the others. Without p_hold, it only looks.
--
-- Returns an object with the tenants that need attention: "suspended" for those that are, and {code, message} for those
-- that can't get a webhook.
CREATE OR REPLACE FUNCTION "millrace"."hold_tenants"(p_tenants text[], p_hold boolean) RETURNS jsonb
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off AS $$
DECLARE
  v_known text[] := p_tenants;
  v_missing text[] := CASE WHEN p_hold THEN p_tenants ELSE '{}' END;
BEGIN
  WHILE v_missing <> '{}' LOOP
    -- in one order, so that two calls never wait for each other
    WITH made AS (
      INSERT INTO "millrace"."tenants" (name) SELECT n FROM unnest(v_missing) AS n ORDER BY n COLLATE "C"
        ON CONFLICT DO NOTHING RETURNING name)
    SELECT ARRAY(SELECT unnest(v_known) EXCEPT SELECT m.name FROM made m) INTO v_known;
    -- one that was erased just now is inserted again
    v_missing := ARRAY(
      SELECT n FROM unnest(v_known) AS n
        WHERE (SELECT true FROM "millrace"."tenants" t WHERE t.name = n FOR SHARE) IS NULL);
  END LOOP;
  RETURN (
    SELECT coalesce(jsonb_object_agg(t.name, CASE WHEN t.erasing_since IS NULL THEN '"suspended"'
        ELSE jsonb_build_object('code', 'MR005', 'message', 'the tenant is being erased') END), '{}')
      FROM unnest(v_known) AS n CROSS JOIN LATERAL (SELECT * FROM "millrace"."tenants" t WHERE t.name = n OFFSET 0) t
      WHERE t.suspended_at IS NOT NULL OR t.erasing_since IS NOT NULL);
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
-- From drizzle/functions/jobs/declare_app.sql
-- Decides whether the declarations of a deployment apply, and stores them. src/work/jobs/declare-app.ts describes the request
-- and the result. Declarations that the database has never seen are newer than all others, and so are known ones with a
-- version that it has never seen. If nothing has changed, it takes no lock and writes nothing.
--
-- A deployment that may not be live changes nothing (J5). It only notes since when it has run, as a row of
-- `deployment_timers` that ends 15 minutes later. If it turns out to be live, its new jobs get the events since then.
CREATE OR REPLACE FUNCTION "millrace"."declare_app"(p_request jsonb) RETURNS jsonb
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  v_ask record;
  v_row record;
  v_taken text;
  v_is_new boolean;
  v_is_back boolean;
  v_names jsonb;
  v_formats text[];
  v_note text;
  v_wait interval;
  v_new_jobs text[];
  v_before jsonb;
  v_effects jsonb;
BEGIN
  SELECT * INTO v_ask FROM jsonb_to_record(p_request) AS r (
    environment text, app text, hash text, version text, url text, mode text, declarations jsonb, "cronTimes" jsonb,
    since timestamptz, "isPassive" boolean, "usedForMs" double precision, "waitMs" double precision);
  IF (SELECT NOT "millrace"."belongs_to_environment"(i.environment, i.database_identity, v_ask.environment)
      FROM "millrace"."installation" i) THEN
    RETURN jsonb_build_object('outcome', 'foreign');
  END IF;

  v_note := 'unproven ' || v_ask.hash || v_ask.version;
  v_wait := coalesce(v_ask."waitMs", 600000) * interval '1 millisecond';

  FOR v_round IN 1..2 LOOP
    SELECT d.id, d.state, d.versions, d.url, d.alone_since INTO v_row FROM "millrace"."deployments" d WHERE d.hash = v_ask.hash;
    v_is_new := NOT FOUND OR (v_ask.version <> ALL (v_row.versions)
      AND (v_ask.version <> '' OR v_row.versions = '{dev-or-preview}'));
    -- after a rollback to a deploy with the same declarations
    v_is_back := v_ask.mode = 'contest' AND v_row.state = 'current' AND v_ask.version NOT IN ('', v_row.versions[1]);
    EXIT WHEN v_round = 2;
    IF v_ask.mode = 'ask' AND (v_is_new OR v_row.state <> 'current' OR v_ask.version NOT IN ('', v_row.versions[1])) THEN
      INSERT INTO "millrace"."deployment_timers" (owner, at)
        SELECT v_note, clock_timestamp() + interval '15 minutes' - least(v_ask."usedForMs", 60000) * interval '1 millisecond'
          WHERE NOT EXISTS (SELECT FROM "millrace"."deployment_timers" t WHERE t.owner = v_note AND t.at > clock_timestamp())
        ON CONFLICT DO NOTHING;
      RETURN jsonb_build_object('outcome', 'unproven');
    END IF;
    IF NOT v_is_new AND NOT v_is_back AND (
        v_row.state = 'current' AND (v_ask.url IS NULL OR v_ask.url = v_row.url OR v_ask.mode = 'ask')
        OR v_row.state = 'replaced' AND (v_ask.mode = 'sync' OR v_ask.mode = 'contest' AND v_row.alone_since > clock_timestamp() - v_wait)
    ) THEN
      RETURN jsonb_build_object('outcome', v_row.state, 'id', v_row.id);
    END IF;
    LOCK TABLE "millrace"."deployments" IN SHARE ROW EXCLUSIVE MODE;
  END LOOP;

  IF v_row.state IS DISTINCT FROM 'current' AND (v_is_new OR v_ask.mode = 'force'
      OR v_ask.mode = 'contest' AND v_row.alone_since <= clock_timestamp() - v_wait) THEN
    IF v_ask.declarations IS NULL THEN
      RETURN jsonb_build_object('outcome', 'wanted', 'now', floor(extract(epoch FROM clock_timestamp()) * 1000));
    END IF;
    -- A bundler may give a function only the modules that it imports. That doesn't end the other jobs or formats of its deploy.
    -- Without a version, it could be a deploy that removes them. Then a process that runs jobs will say so.
    v_names := jsonb_path_query_array(v_ask.declarations, '$.jobs[*].name');
    v_formats := "millrace"."declared_formats"(v_ask.declarations);
    IF (v_ask.version <> '' OR v_ask."isPassive" AND (v_names <> '[]' OR v_formats <> '{}')) AND v_ask.mode <> 'force' AND EXISTS (
      SELECT FROM "millrace"."deployments" d CROSS JOIN jsonb_path_query_array(d.declarations, '$.jobs[*].name') AS names
        CROSS JOIN "millrace"."declared_formats"(d.declarations) AS formats
        WHERE d.app = v_ask.app AND d.state = 'current' AND d.versions[1] = v_ask.version AND names @> v_names
          AND (names <> v_names OR formats @> v_formats AND formats <> v_formats)
    ) THEN
      RETURN jsonb_build_object('outcome', 'partial');
    END IF;
    -- The platform gives the app's deploys an id, so this is a script that runs somewhere else.
    IF v_ask."isPassive" AND EXISTS (
      SELECT FROM "millrace"."deployments" d
        WHERE d.app = v_ask.app AND d.state = 'current' AND d.versions[1] NOT IN ('', 'dev-or-preview') AND (d.app <> ''
          OR jsonb_path_query_array(d.declarations, '$.jobs[*].name') ?| (SELECT "millrace"."all_job_names"(v_ask.declarations))
          OR d.declarations -> 'jobs' = '[]' AND "millrace"."declared_formats"(d.declarations) && v_formats)
    ) THEN
      RETURN jsonb_build_object('outcome', 'partial', 'lacksId', true);
    END IF;
    SELECT s.name INTO v_taken FROM "millrace"."schedules" s
      WHERE v_ask."cronTimes" ? s.name AND (s.target_kind, s.target) <> ('queue', s.name);
    IF FOUND THEN
      RETURN jsonb_build_object('outcome', 'taken', 'schedule', v_taken);
    END IF;
    v_new_jobs := ARRAY(SELECT jsonb_array_elements_text(v_names)
      EXCEPT SELECT j.declaration ->> 'name' FROM "millrace"."jobs" j WHERE j.retired_at IS NULL);
    v_before := "millrace"."before_deploy"(v_ask.declarations);
    v_row.id := "millrace"."apply_declarations"(v_ask.app, v_ask.hash, v_ask.declarations, v_ask."cronTimes", least(v_ask.since, (
      SELECT min(t.at) - interval '15 minutes' FROM "millrace"."deployment_timers" t
        WHERE t.owner = v_note AND t.at > clock_timestamp())));
    v_effects := "millrace"."deploy_effects"(v_ask.declarations, v_before);
    v_row.state := 'applied';
  ELSIF v_row.state = 'displaced' THEN
    PERFORM "millrace"."note_deployment"(v_ask.hash);
    v_row.state := 'applied';
  END IF;

  v_is_back := v_is_back OR v_ask.mode = 'contest' AND v_row.state = 'applied' AND v_ask.version <> '';
  DELETE FROM "millrace"."deployment_timers" t WHERE t.owner = v_note;
  UPDATE "millrace"."deployments" d
    SET versions = CASE WHEN v_is_new OR v_is_back THEN v_ask.version || array_remove(d.versions[:999], v_ask.version) ELSE d.versions END,
        url = CASE WHEN v_is_new OR v_is_back OR v_ask.version IN ('', d.versions[1]) THEN coalesce(v_ask.url, d.url) ELSE d.url END,
        alone_since = CASE WHEN d.state = 'replaced' AND v_ask.mode = 'contest' THEN coalesce(d.alone_since, clock_timestamp()) END
    WHERE d.id = v_row.id;
  IF v_new_jobs <> '{}' THEN
    PERFORM "millrace"."expect_workers"(v_new_jobs, true);
  END IF;
  -- for schedules, forwarders, and the processes of other deployments, which answer with note_deployment
  PERFORM pg_notify(btrim('"millrace"', '"') || '.wake', 't');
  RETURN jsonb_build_object('outcome', v_row.state, 'id', v_row.id, 'effects', v_effects);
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
  v_failed tid[];
  v_ids text[];
  v_is_quoted boolean;
BEGIN
  PERFORM "millrace"."assert_caller"('"millrace"."erase_tenant"');
  o_events := 0;
  o_webhooks := 0;
  o_done := false;
  o_idle := false;
  SELECT t.erase_through, t.notices_through INTO v_through, v_notices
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

  v_more := "millrace"."erase_runs"(p_tenant, p_rows) OR v_more;
  DELETE FROM "millrace"."offsets" o WHERE o.tenant = p_tenant;
  DELETE FROM "millrace"."publish_keys" k USING (
      SELECT o.stream_id, o.key FROM "millrace"."publish_keys" o
        WHERE o.tenant = p_tenant AND o.offsets[1] <= v_through LIMIT p_rows) old
    WHERE k.stream_id = old.stream_id AND k.key = old.key;
  GET DIAGNOSTICS v_rows = ROW_COUNT;
  v_more := v_more OR v_rows >= p_rows;
  DELETE FROM "millrace"."receipts" r WHERE r.id = ANY (ARRAY(
    SELECT o.id FROM "millrace"."receipts" o WHERE o.tenant = p_tenant LIMIT p_rows));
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
  IF v_page.offsets IS NOT NULL THEN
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
-- From drizzle/functions/readers/expire_events.sql
-- One step of a stream's retention: of the next p_limit events after p_after and up to p_through, it deletes those that nobody
-- holds (U2). Pass 0 as p_after first, and then o_next until that is null. If another call is at the stream, this one does nothing.
-- If a transaction has locked the stream's row, both results are null.
--
-- `held_ranges` says where all events that are left are held. They aren't read again until one of their holders changes, so a round
-- doesn't cost more with their number (D4).
CREATE OR REPLACE FUNCTION "millrace"."expire_events"(
  p_stream text,
  p_after bigint,
  p_through bigint,
  p_limit integer,
  OUT o_deleted integer,
  OUT o_next bigint
)
LANGUAGE plpgsql VOLATILE SECURITY DEFINER SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_incremental_sort = off AS $$
DECLARE
  v_stream record;
  v_known int8multirange;
  v_checked int8multirange;
  v_due int8multirange;
  v_range int8range;
  v_page record;
  v_held bigint[] := '{}';
  v_free record;
BEGIN
  PERFORM "millrace"."assert_caller"('"millrace"."expire_events"');
  o_deleted := 0;
  SELECT s.id, s.starts_after INTO v_stream FROM "millrace"."streams" s WHERE s.name = p_stream;
  IF NOT FOUND OR NOT pg_try_advisory_xact_lock("millrace"."key_lock"(0, E'\nretention ' || p_stream)) THEN
    RETURN;
  END IF;
  v_known := coalesce((SELECT h.offsets FROM "millrace"."held_ranges" h WHERE h.stream_id = v_stream.id FOR UPDATE), '{}');
  v_checked := v_known;
  IF p_after = 0 THEN
    v_checked := v_checked - "millrace"."release_holds"(v_stream.id);
  END IF;
  v_due := int8multirange(int8range(p_after + 1, p_through + 1)) - v_checked;
  IF NOT isempty(v_due) THEN
    v_range := (SELECT r FROM unnest(v_due) AS r LIMIT 1);
    SELECT count(*), max(e."offset") AS last, avg(e.bytes)::bigint AS bytes,
        array_agg(e."offset") AS offsets, array_agg(e.tenant) AS tenants
      INTO v_page
      FROM (
        SELECT e."offset", e.tenant, 100 + pg_column_size(e.data) + coalesce(pg_column_size(e.headers), 0) AS bytes
          FROM "millrace"."events" e
          WHERE e.stream_id = v_stream.id AND e."offset" >= greatest(lower(v_range), v_stream.starts_after + 1) AND e."offset" < upper(v_range)
          ORDER BY e."offset" LIMIT p_limit) e;
    IF v_page.count = p_limit THEN
      v_range := int8range(lower(v_range), v_page.last + 1);
    END IF;
    IF v_page.offsets IS NOT NULL THEN
      v_held := "millrace"."note_holds"(v_stream.id, v_page.offsets, v_page.tenants, v_page.bytes);
      SELECT array_agg(e."offset") AS offsets, array_agg(e.tenant) AS tenants INTO v_free FROM (
        SELECT e."offset", e.tenant FROM "millrace"."events" e
          WHERE e.stream_id = v_stream.id AND e."offset" = ANY (ARRAY(SELECT unnest(v_page.offsets) EXCEPT SELECT unnest(v_held)))
          ORDER BY e."offset" FOR UPDATE SKIP LOCKED) e;
      -- delete_events would wait for the stream's row. A later round deletes them instead
      PERFORM FROM "millrace"."streams" s WHERE s.id = v_stream.id AND v_free.offsets IS NOT NULL FOR NO KEY UPDATE SKIP LOCKED;
      IF FOUND THEN
        o_deleted := "millrace"."delete_events"(v_stream.id, v_free.offsets, v_free.tenants);
      ELSIF v_free.offsets IS NOT NULL THEN
        o_deleted := NULL;
      END IF;
    END IF;
    IF o_deleted + cardinality(v_held) = v_page.count THEN
      v_checked := v_checked + int8multirange(v_range);
    END IF;
    o_next := CASE WHEN o_deleted IS NOT NULL AND upper(v_range) < upper(v_due) THEN upper(v_range) - 1 END;
  END IF;
  IF NOT EXISTS (SELECT FROM "millrace"."reader_states" r WHERE r.stream_id = v_stream.id AND r.holds_from IS NOT NULL) THEN
    DELETE FROM "millrace"."held_ranges" h WHERE h.stream_id = v_stream.id;
  ELSIF v_checked <> v_known THEN
    INSERT INTO "millrace"."held_ranges" (stream_id, offsets) VALUES (v_stream.id, v_checked)
      ON CONFLICT (stream_id) DO UPDATE SET offsets = excluded.offsets;
  END IF;
END
$$;

REVOKE ALL ON FUNCTION "millrace"."expire_events"(text, bigint, bigint, integer) FROM PUBLIC;
--> statement-breakpoint
-- From drizzle/functions/webhooks/first_pages.sql
-- Reads the next events of some webhooks, about p_max_bytes in all, so that a drain can send right after its claim.
-- Returns a JSON list of pages: `stream`, `streamId`, `tenant`, `after`, and `rows` like those of read_events. For p_horizons, see refresh_backlog.
CREATE OR REPLACE FUNCTION "millrace"."first_pages"(p_ids text[], p_max_events integer, p_max_bytes integer, p_horizons jsonb) RETURNS text
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off AS $$
DECLARE
  v_start record;
  v_event record;
  v_horizon bigint;
  v_rows json[];
  v_data text;
  v_more boolean;
  v_pages text[] := '{}';
  v_bytes bigint := 0;
BEGIN
  FOR v_start IN
    SELECT (SELECT s.name FROM "millrace"."streams" s WHERE s.id = w.stream_id) AS stream, w.stream_id, w.tenant,
        w."offset", p_max_bytes / count(*) OVER () AS bytes,
        coalesce((SELECT e."offset" FROM "millrace"."events" e WHERE e.stream_id = w.stream_id ORDER BY e."offset" DESC LIMIT 1), 0) AS head
      FROM (SELECT w.stream_id, w.tenant, w."offset", w.saturated FROM "millrace"."webhooks" w WHERE w.id = ANY (p_ids) OFFSET 0) w
      WHERE NOT w.saturated GROUP BY w.stream_id, w.tenant, w."offset"
  LOOP
    v_horizon := p_horizons ->> v_start.stream_id::text;
    IF (v_horizon >= v_start.head) IS NOT TRUE THEN
      v_horizon := ("millrace"."horizon"(v_start.stream_id)).o_horizon;
      p_horizons := p_horizons || jsonb_build_object(v_start.stream_id, v_horizon);
    END IF;
    v_rows := '{}';
    v_more := p_max_events < 1;
    -- As in read_events, this snapshot is newer than the horizon. `= ANY` and the order by tenant select the index of tenants.
    FOR v_event IN
      (SELECT e."offset", e.type, e.key, e.data, e.headers, e.published_at, e.tenant FROM "millrace"."events" e
        WHERE v_start.tenant IS NULL AND e.stream_id = v_start.stream_id AND e."offset" > v_start."offset" AND e."offset" <= v_horizon
        ORDER BY e."offset" LIMIT p_max_events)
      UNION ALL
      (SELECT e."offset", e.type, e.key, e.data, e.headers, e.published_at, e.tenant FROM "millrace"."events" e
        WHERE v_start.tenant IS NOT NULL AND e.stream_id = v_start.stream_id AND e.tenant = ANY (ARRAY[v_start.tenant])
          AND e."offset" > v_start."offset" AND e."offset" <= v_horizon ORDER BY e.tenant, e."offset" LIMIT p_max_events)
    LOOP
      v_data := v_event.data;
      v_rows := array_append(v_rows, json_build_object('o_offset', v_event."offset", 'o_type', v_event.type, 'o_key', v_event.key, 'o_data', v_data,
        'o_headers', v_event.headers::text, 'o_published', encode(timestamptz_send(v_event.published_at), 'hex'), 'o_tenant', v_event.tenant));
      v_start.bytes := v_start.bytes - octet_length(v_data) - coalesce(octet_length(v_event.headers::text), 0);
      v_more := cardinality(v_rows) >= p_max_events OR v_start.bytes <= 0;
      EXIT WHEN v_more;
    END LOOP;
    v_pages := v_pages || json_build_object('stream', v_start.stream, 'streamId', v_start.stream_id, 'tenant', v_start.tenant,
      'after', v_start."offset", 'rows', v_rows || json_build_object('o_data', json_build_object(
        'horizon', v_horizon, 'more', v_more, 'held', v_start.head > greatest(v_horizon, v_start."offset"),
        'through', CASE WHEN v_more OR v_start.head > v_horizon THEN 0 ELSE v_start.head END)::text))::text;
    v_bytes := v_bytes + octet_length(v_pages[cardinality(v_pages)]);
    -- each page has at least one event, however large
    EXIT WHEN v_bytes >= 2 * p_max_bytes;
  END LOOP;
  RETURN '[' || array_to_string(v_pages, ',') || ']';
END
$$;
--> statement-breakpoint
-- From drizzle/functions/webhooks/note_taken_refusal.sql
-- Notes that a webhook's endpoint has taken an event that it had refused. So its refusals aren't the events' fault, and those
-- that were left off the ladder for that reason are due again (W18). It relies on its caller's planner settings.
CREATE OR REPLACE FUNCTION "millrace"."note_taken_refusal"(p_id text, p_most_steps integer) RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
  PERFORM FROM "millrace"."webhooks" w WHERE w.id = p_id AND w.took_refused_at > now() - interval '2 minutes';
  IF NOT FOUND THEN
    UPDATE "millrace"."deliveries" d SET planned_at = d.due_at, due_at = greatest(d.early_from, now())
      WHERE d.ctid = ANY (ARRAY(
        SELECT r.row FROM (
          SELECT r.ctid AS row, r.due_at, r.planned_at, r.early_from, r.early_tries, r.last_status FROM "millrace"."deliveries" r
            WHERE r.webhook_id = p_id AND r.state = 'retrying' AND r.due_at > now()
            ORDER BY r.due_at LIMIT 5000) r
          WHERE r.planned_at IS NULL AND r.early_from < r.due_at AND r.early_tries < p_most_steps
            AND (r.last_status IN (429, 502, 503) OR r.last_status BETWEEN 520 AND 529)));
  END IF;
  UPDATE "millrace"."webhooks" w SET took_refused_at = now() WHERE w.id = p_id;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/webhooks/lend_to_next_retry.sql
-- Like lend_try, for one of the retries of a webhook that are due next: the first that can take such a try.
-- Returns whether there is one.
--
-- It relies on its callers' planner settings.
CREATE OR REPLACE FUNCTION "millrace"."lend_to_next_retry"(p_id text, p_since timestamptz) RETURNS boolean
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  v_head record;
BEGIN
  -- a try of any of them counts, or one event would lend its try to each
  SELECT (array_agg(d."offset" ORDER BY greatest(d.lent_from, now()), d.due_at))[1] AS "offset", max(d.lent_through) AS lent_through
    INTO v_head FROM (
      SELECT d."offset", d.lent_through, d.lent_from, d.due_at FROM "millrace"."deliveries" d
        WHERE d.webhook_id = p_id AND d.state = 'retrying' ORDER BY d.due_at LIMIT 100) d
    WHERE d.lent_through IS NOT NULL;
  IF v_head."offset" IS NOT NULL AND p_since IS NOT NULL THEN
    PERFORM "millrace"."lend_try"(p_id, v_head."offset", p_since, v_head.lent_through);
  END IF;
  RETURN v_head."offset" IS NOT NULL;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/webhooks/lend_from_unread.sql
-- A saturated webhook's new events wait in the stream, and have no rows. This passes the newest to lend_to_next_retry (W18). While a retry
-- takes its tries, it sets `seen_through`. Claims then take the webhook for each later event, and the flush that releases it comes
-- here again.
--
-- It relies on its callers' planner settings.
CREATE OR REPLACE FUNCTION "millrace"."lend_from_unread"(p_id text) RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  v_webhook record;
  v_new record;
  v_seen bigint;
BEGIN
  SELECT w.stream_id, w.tenant, nullif(w.types, '{}') AS types, w.seen_through,
      CASE WHEN w.seen_through IS NOT NULL THEN w.newest_seen_at END AS seen_at,
      greatest(w.seen_through, w."offset", (
        SELECT d."offset" FROM "millrace"."deliveries" d WHERE d.webhook_id = w.id ORDER BY d."offset" DESC LIMIT 1)) AS after
    INTO v_webhook FROM "millrace"."webhooks" w WHERE w.id = p_id;
  SELECT coalesce(max(e."offset"), v_webhook.after) AS last,
      coalesce(max(e.published_at) FILTER (WHERE v_webhook.types IS NULL OR EXISTS (
        SELECT FROM unnest(v_webhook.types) AS t (type)
          WHERE e.type = t.type OR (right(t.type, 1) = '*' AND starts_with(e.type, left(t.type, -1))))), v_webhook.seen_at) AS since
    INTO v_new FROM (
      (SELECT e."offset", e.type, e.published_at FROM "millrace"."events" e
        WHERE v_webhook.tenant IS NULL AND e.stream_id = v_webhook.stream_id AND e."offset" > v_webhook.after
        ORDER BY e."offset" DESC LIMIT CASE WHEN v_webhook.types IS NULL THEN 1 ELSE 1000 END)
      UNION ALL
      -- `= ANY` and the order by tenant select the index of tenants
      (SELECT e."offset", e.type, e.published_at FROM "millrace"."events" e
        WHERE v_webhook.tenant IS NOT NULL AND e.tenant = ANY (ARRAY[v_webhook.tenant])
          AND e.stream_id = v_webhook.stream_id AND e."offset" > v_webhook.after
        ORDER BY e.tenant DESC, e."offset" DESC LIMIT CASE WHEN v_webhook.types IS NULL THEN 1 ELSE 1000 END)) e;
  IF "millrace"."lend_to_next_retry"(p_id, v_new.since) THEN
    v_seen := v_new.last;
  END IF;
  IF v_seen IS DISTINCT FROM v_webhook.seen_through THEN
    UPDATE "millrace"."webhooks" w SET seen_through = v_seen, newest_seen_at = v_new.since WHERE w.id = p_id;
  END IF;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/webhooks/plan_tries.sql
-- The step of flush_outcomes that moves the next tries of webhooks in trouble: later if the worker has slowed down (W19),
-- and earlier after a recovery or for events that wait (W18). p_held_ids are locked, and their deliveries are written. The other
-- arguments are those of flush_outcomes.
--
-- An early try moves a retry's `due_at`, and keeps its time by the schedule in `planned_at`. write_deliveries moves it back if
-- the try fails. The database does both, so that a worker of an earlier release uses up no attempt either.
CREATE OR REPLACE FUNCTION "millrace"."plan_tries"(p_held_ids text[], p_ids text[], p_succeeded boolean[], p_flags jsonb, p_rows json, p_log json)
RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_incremental_sort = off
SET lock_timeout = 100 AS $$
DECLARE
  -- so that a recovery doesn't use up the early tries of an event that always fails
  v_most_in_crowds CONSTANT integer := 6;
  v_now CONSTANT timestamptz := clock_timestamp();
  v_lately CONSTANT timestamptz := v_now - interval '5 seconds';
  -- the webhooks of which a request has failed in this flush, and those that had several retries, of which one has succeeded
  v_with_failures text[];
  v_crowded text[];
  v_step record;
  v_unit text;
  v_head record;
BEGIN
  FOR v_step IN
    SELECT DISTINCT ON (a.id) a.*, max(a."pauseMs") OVER (PARTITION BY a.id) AS pause_ms
      FROM ROWS FROM (json_to_recordset(p_log) AS (id text, "pauseMs" integer, rate real, "endsInMs" integer, "isForBacklog" boolean))
        WITH ORDINALITY AS a (id, "pauseMs", rate, ends_in_ms, is_for_backlog, place)
      -- 0.8.0 has a rate that only holds retries, and gives its rates no end
      WHERE a."pauseMs" IS NOT NULL AND a.is_for_backlog IS NOT TRUE AND a.id = ANY (p_held_ids) ORDER BY a.id, a.place DESC
  LOOP
    UPDATE "millrace"."webhooks" w
      SET slowed_until = greatest(w.slowed_until, v_now + v_step.pause_ms * interval '1 millisecond'), slowed_rate = v_step.rate,
        -- a flush is late, which must not prolong the slowdown each time
        slowdown_ends_at = CASE WHEN v_step.rate IS NULL OR w.slowdown_ends_at > v_now + interval '2 seconds' THEN w.slowdown_ends_at
          ELSE v_now + coalesce(v_step.ends_in_ms * interval '1 millisecond', interval '1 minute') END,
        slowed_since = coalesce(CASE WHEN greatest(w.slowdown_ends_at, w.slowed_until) > v_now - interval '1 minute' THEN w.slowed_since END, v_now)
      WHERE w.id = v_step.id;
  END LOOP;

  SELECT array_agg(a.id) FILTER (WHERE a.has_failed), array_agg(a.id) FILTER (WHERE a.is_crowded) INTO v_with_failures, v_crowded FROM (
    SELECT a.id, bool_or(a.outcome = 'retry') AS has_failed, bool_or(a.outcome = 'delivered') AND count(*) FILTER (WHERE a.attempt > 1) > 3 AS is_crowded
      FROM json_to_recordset(p_log) AS a (id text, attempt integer, outcome text) GROUP BY a.id) a;
  FOR v_step IN
    SELECT l.*, coalesce(p_flags -> l.id, '[]') AS flags, w.* FROM unnest(p_ids, p_succeeded) AS l (id, succeeded)
      CROSS JOIN LATERAL (
        SELECT w.failing_since, w.took_refused_at, CASE WHEN w.schedule_ms IS NULL THEN w.max_attempts END AS default_attempts
          FROM "millrace"."webhooks" w WHERE w.id = l.id OFFSET 0) w
      WHERE (l.succeeded OR p_flags -> l.id ?| '{saturated,recovered}') AND l.id = ANY (p_held_ids)
  LOOP
    -- The endpoint works, and takes no event that it has refused, so a 502 or 503 may be the event's own fault: its ladder ends.
    -- A try before `lent_from` is no step of the ladder.
    IF v_step.succeeded AND NOT v_step.flags ? 'failed' AND (v_step.id = ANY (v_with_failures) OR v_step.failing_since IS NOT NULL)
        AND (v_step.took_refused_at > v_now - interval '2 minutes') IS NOT TRUE THEN
      UPDATE "millrace"."deliveries" d
        SET lent_through = NULL, lent_from = NULL,
          due_at = CASE WHEN d.is_brought_forward OR d.due_at < d.lent_from THEN d.due_at ELSE coalesce(d.planned_at, d.due_at) END,
          planned_at = CASE WHEN d.is_brought_forward OR d.due_at < d.lent_from THEN d.planned_at END
        WHERE d.ctid = ANY (ARRAY(
          SELECT r.row FROM (
            SELECT r.ctid AS row, r.lent_from FROM "millrace"."deliveries" r
              WHERE r.webhook_id = v_step.id AND r.state = 'retrying' AND r.due_at > v_now
              ORDER BY r.due_at LIMIT 5000) r
            WHERE r.lent_from IS NOT NULL));
    END IF;
    -- An outage is over, or the retries that have just failed may only have been too many at once.
    IF v_step.flags ? 'recovered' OR v_step.id = ANY (v_crowded) THEN
      -- the limit keeps a flush short during a redrive
      UPDATE "millrace"."deliveries" d
        SET planned_at = coalesce(d.planned_at, d.due_at), due_at = greatest(d.early_from, v_now), is_brought_forward = true
        WHERE d.ctid = ANY (ARRAY(
          SELECT r.row FROM (
            SELECT r.ctid AS row, r.due_at, r.planned_at, r.early_from, r.is_brought_forward, r.early_tries, r.attempts FROM "millrace"."deliveries" r
              WHERE r.webhook_id = v_step.id AND r.state = 'retrying' AND r.due_at > v_now
              ORDER BY r.due_at LIMIT 5000) r
            WHERE r.early_from < r.due_at AND r.attempts + 1 < v_step.default_attempts
              AND (r.is_brought_forward IS NULL AND v_step.flags ? 'recovered'
                OR v_step.id = ANY (v_crowded) AND r.planned_at IS NULL AND r.early_from > v_lately AND r.early_tries < v_most_in_crowds)));
    END IF;
    IF v_step.flags ? 'saturated' THEN
      PERFORM "millrace"."lend_from_unread"(v_step.id);
    END IF;
  END LOOP;

  FOR v_step IN
    SELECT r.id, array_agg(DISTINCT r.unit) AS units FROM json_to_recordset(p_rows) AS r (id text, unit text, state text)
      WHERE r.state IN ('retrying', 'blocked') AND r.unit IS NOT NULL AND r.id = ANY (p_held_ids) GROUP BY r.id
  LOOP
    -- without order, so many failures would saturate the webhook, and all its keys would share their early tries
    PERFORM FROM "millrace"."deliveries" d WHERE d.webhook_id = v_step.id AND d.state <> 'dead' ORDER BY d.unit OFFSET 999 LIMIT 1;
    IF FOUND THEN
      PERFORM "millrace"."lend_to_next_retry"(v_step.id, d.created_at)
        FROM (SELECT d.state, d.created_at FROM "millrace"."deliveries" d WHERE d.webhook_id = v_step.id ORDER BY d."offset" DESC LIMIT 1) d
        WHERE d.state = 'blocked';
      CONTINUE;
    END IF;
    FOREACH v_unit IN ARRAY v_step.units LOOP
      SELECT d."offset", d.state, d.due_at, d.lent_through INTO v_head FROM "millrace"."deliveries" d
        WHERE d.webhook_id = v_step.id AND d.unit BETWEEN v_unit AND v_unit AND d.state <> 'dead'
        ORDER BY d.unit, d."offset" LIMIT 1;
      CONTINUE WHEN (v_head.state = 'retrying' AND v_head.lent_through IS NOT NULL) IS NOT TRUE;
      PERFORM "millrace"."lend_try"(v_step.id, v_head."offset", d.created_at, v_head.lent_through) FROM (
          SELECT d.state, d.created_at FROM "millrace"."deliveries" d
            WHERE d.webhook_id = v_step.id AND d.unit BETWEEN v_unit AND v_unit AND d.state <> 'dead'
            ORDER BY d.unit DESC, d."offset" DESC LIMIT 1) d
        WHERE d.state = 'blocked';
    END LOOP;
  END LOOP;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/events/queue_event.sql
-- Checks the arguments of publish_on_commit, and keeps the event for publish_queued. It refuses now what append would refuse at
-- the commit, but takes none of append's locks, so nobody waits for the caller. The arguments are as publish_text takes them.
--
-- Each row fires the trigger itself, and stays out of queue_change's list. Otherwise it could have that list published while an
-- earlier change of a watched row is still on its way.
CREATE OR REPLACE FUNCTION "millrace"."queue_event"(
  p_stream text,
  p_type text,
  p_data text,
  p_data_type regtype,
  p_data_is_null boolean,
  p_key text,
  p_tenant text,
  p_headers jsonb,
  p_idempotency_key text
) RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off AS $$
DECLARE
  v_data text;
  v_headers text;
  v_hash text;
  v_key text;
  v_ignored boolean;
BEGIN
  -- assignments, because PERFORM would start the executor
  v_ignored := "millrace"."assert_caller"('"millrace"."publish_on_commit"') IS NULL;
  -- The trigger can't be enabled for such sessions, because a logical replica would then publish the event again.
  IF current_setting('session_replication_role') = 'replica' THEN
    RAISE EXCEPTION 'publish_on_commit needs a trigger, which session_replication_role = replica turns off'
      USING ERRCODE = '55000', HINT = 'Call publish_event instead.';
  END IF;
  -- the cast checks the syntax
  v_data := "millrace"."storable_json"(CASE WHEN NOT p_data_is_null THEN p_data END, p_data_type)::json;
  v_headers := "millrace"."storable_headers"(p_headers);
  v_ignored := "millrace"."assert_name"('stream', p_stream) IS NULL
    OR "millrace"."assert_labels"(coalesce(p_type, ''), p_key, p_tenant) IS NULL;
  IF v_headers IS NOT NULL THEN
    PERFORM "millrace"."assert_origin"(p_stream, NULL, ARRAY[v_headers]);
  END IF;
  IF p_idempotency_key IS NOT NULL THEN
    v_hash := "millrace"."content_hash"(p_idempotency_key, p_type, p_key, v_data, p_headers, p_tenant);
    -- These reads would make serializable transactions fail each other, even with different keys.
    IF current_setting('transaction_isolation') <> 'serializable' THEN
      -- append explains the line break
      v_key := CASE WHEN strpos(p_idempotency_key, chr(10)) > 0 THEN chr(10) ELSE '' END || p_idempotency_key;
      IF v_hash <> coalesce(
          (SELECT q.content_hash FROM "millrace"."queued_changes" q
            WHERE q.stream = p_stream AND q.idempotency_key = p_idempotency_key AND q.event_tenant IS NOT DISTINCT FROM p_tenant LIMIT 1),
          (SELECT k.content_hash FROM "millrace"."publish_keys" k
            WHERE k.stream_id = (SELECT s.id FROM "millrace"."streams" s WHERE s.name = p_stream)
              AND k.key = CASE WHEN p_tenant IS NULL THEN v_key ELSE "millrace"."tenant_publish_key"(v_key, p_tenant) END
              AND k.expires_at >= clock_timestamp())) THEN
        RAISE EXCEPTION 'the idempotency key was used with other content' USING ERRCODE = 'MR002';
      END IF;
    END IF;
  END IF;
  -- also after SET CONSTRAINTS ALL IMMEDIATE
  SET CONSTRAINTS "millrace"."publish_queued" DEFERRED;
  INSERT INTO "millrace"."queued_changes" (stream, type, key, event_tenant, data, headers, idempotency_key, content_hash)
    VALUES (p_stream, p_type, p_key, p_tenant, v_data, v_headers, p_idempotency_key, v_hash);
END
$$;
--> statement-breakpoint
-- From drizzle/functions/events/read_tails.sql
-- Reads what is new in several streams, for all readers of a process that wait at their ends. p_tails is a list with:
-- - `tail`: a number, which the rows repeat as o_tail
-- - `stream`, and its `id` as far as the caller knows it
-- - `after`: how far the caller has read
-- - `tenants`: whose events it wants; `whole`: whether it also wants those of the whole stream, with o_whole
--
-- It always gets to the horizon, so that one busy tenant doesn't delay the others. Whoever has too many events or bytes
-- is only named, and reads on its own.
--
-- A stream without news has no rows. Otherwise, its last row has no type, and o_data is JSON:
-- - `id`
-- - `head`: the offset of the last event up to the horizon
-- - `newest`: that of the last committed event. If it is higher, an open transaction holds it back
-- - `skipped`: the tenants whose events are incomplete; null stands for the whole stream
CREATE OR REPLACE FUNCTION "millrace"."read_tails"(p_tails json, p_max_bytes integer)
RETURNS TABLE (
  o_tail integer,
  o_whole boolean,
  o_offset bigint,
  o_type text,
  o_key text,
  o_data text,
  o_headers text,
  o_published text,
  o_tenant text
)
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off AS $$
DECLARE
  v_tail record;
  v_part record;
  v_event record;
  v_horizon bigint;
  v_head bigint;
  v_newest bigint;
  v_seen text[];
  v_tenants text[];
  v_skipped text[];
  v_offset bigint;
  v_bytes bigint := 0;
  v_most_bytes bigint;
BEGIN
  IF current_setting('transaction_isolation') NOT IN ('read committed', 'read uncommitted') THEN
    RAISE EXCEPTION 'streams are read at READ COMMITTED only' USING ERRCODE = 'MR001';
  END IF;
  FOR v_tail IN
    SELECT t.tail, t.after, t.tenants, t.whole, s.id
      FROM json_to_recordset(p_tails) AS t (tail integer, stream text, id integer, after bigint, tenants text[], whole boolean)
      LEFT JOIN LATERAL (SELECT s.id FROM "millrace"."streams" s WHERE s.name = t.stream OFFSET 0) s ON true
      WHERE s.id IS DISTINCT FROM t.id OR t.after <> coalesce((
        SELECT e."offset" FROM "millrace"."events" e WHERE e.stream_id = s.id ORDER BY e."offset" DESC LIMIT 1), 0)
  LOOP
    -- The same order as in read_events: first the horizon, then newer snapshots for the events.
    v_horizon := CASE WHEN v_tail.id IS NOT NULL THEN (SELECT h.o_horizon FROM "millrace"."horizon"(v_tail.id) h) END;
    v_head := coalesce((SELECT e."offset" FROM "millrace"."events" e
      WHERE e.stream_id = v_tail.id AND e."offset" <= v_horizon ORDER BY e."offset" DESC LIMIT 1), 0);
    v_newest := coalesce((SELECT e."offset" FROM "millrace"."events" e
      WHERE e.stream_id = v_tail.id ORDER BY e."offset" DESC LIMIT 1), 0);

    -- With few events, they say which tenants to read. With many, it is cheaper to try each tenant.
    v_seen := ARRAY(SELECT e.tenant FROM "millrace"."events" e
      WHERE e.stream_id = v_tail.id AND e."offset" > v_tail.after AND e."offset" <= v_head ORDER BY e."offset" LIMIT 1001);
    v_tenants := CASE WHEN cardinality(v_seen) > 1000 THEN v_tail.tenants
      ELSE ARRAY(SELECT unnest(v_seen) INTERSECT SELECT unnest(v_tail.tenants)) END;
    v_skipped := '{}';
    o_tail := v_tail.tail;

    FOR v_part IN
      SELECT NULL::text AS tenant, 1000 AS most, ARRAY(SELECT e."offset" FROM "millrace"."events" e
          WHERE e.stream_id = v_tail.id AND e."offset" > v_tail.after AND e."offset" <= v_head
          ORDER BY e."offset" LIMIT 1001) AS offsets
        WHERE v_tail.whole
      UNION ALL
      -- `= ANY` and the order by tenant select the index of tenants
      SELECT t.tenant, 100, ARRAY(SELECT e."offset" FROM "millrace"."events" e
          WHERE e.stream_id = v_tail.id AND e.tenant = ANY (ARRAY[t.tenant]) AND e."offset" > v_tail.after AND e."offset" <= v_head
          ORDER BY e.tenant, e."offset" LIMIT 101)
        FROM unnest(v_tenants) AS t (tenant)
    LOOP
      IF cardinality(v_part.offsets) > v_part.most THEN
        v_skipped := array_append(v_skipped, v_part.tenant);
        CONTINUE;
      END IF;
      o_whole := v_part.tenant IS NULL;
      v_most_bytes := least(v_bytes + p_max_bytes / 8, p_max_bytes);
      -- One by one, so that it only decompresses what it returns.
      FOREACH v_offset IN ARRAY v_part.offsets LOOP
        SELECT e.type, e.key, e.data, e.headers, e.published_at, e.tenant INTO v_event FROM "millrace"."events" e
          WHERE e.stream_id = v_tail.id AND e."offset" BETWEEN v_offset AND v_offset ORDER BY e."offset" LIMIT 1;
        CONTINUE WHEN NOT FOUND;
        o_data := CASE WHEN v_bytes + pg_column_size(v_event.data) <= v_most_bytes THEN v_event.data::text END;
        IF o_data IS NULL OR v_bytes + octet_length(o_data) > v_most_bytes THEN
          v_skipped := array_append(v_skipped, v_part.tenant);
          EXIT;
        END IF;
        o_offset := v_offset;
        o_type := v_event.type;
        o_key := v_event.key;
        o_headers := v_event.headers::text;
        o_published := encode(timestamptz_send(v_event.published_at), 'hex');
        o_tenant := v_event.tenant;
        RETURN NEXT;
        -- the other columns count, too, or there would be no limit to tiny events
        v_bytes := v_bytes + octet_length(o_data) + coalesce(octet_length(o_headers), 0) + 200;
      END LOOP;
    END LOOP;

    RETURN QUERY SELECT v_tail.tail, false, v_head, NULL::text, NULL::text,
      json_build_object('id', v_tail.id, 'head', v_head, 'newest', v_newest, 'skipped', v_skipped)::text,
      NULL::text, NULL::text, NULL::text;
  END LOOP;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/events/read_tenant_events.sql
-- Like read_events, but for the events of one tenant. It finds them with an index, so events of other tenants cost
-- nothing. It checks sizes while it reads, because a customer usually has few events at a time. If there are no
-- more events of the tenant, `through` is the last offset of the whole stream. `last` is the offset of the tenant's
-- last event.
--
-- `= ANY` and the order by tenant select that index. With `=`, Postgres may walk through the events of all tenants.
CREATE OR REPLACE FUNCTION "millrace"."read_tenant_events"(
  p_stream text,
  p_after bigint,
  p_limit integer,
  p_types text[],
  p_type_patterns text[],
  p_max_bytes bigint,
  p_scan_limit integer,
  p_tenant text
)
RETURNS TABLE (
  o_offset bigint,
  o_type text,
  o_key text,
  o_data text,
  o_headers text,
  o_published text,
  o_tenant text
)
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off AS $$
DECLARE
  v_stream_id integer;
  v_start bigint;
  v_last bigint;
  v_horizon bigint := 0;
  v_held boolean := false;
  v_scanned bigint;
  v_through bigint := 0;
  v_more boolean := false;
  v_rows integer := 0;
  v_bytes bigint := 0;
  v_data json;
  v_headers json;
BEGIN
  IF current_setting('transaction_isolation') NOT IN ('read committed', 'read uncommitted') THEN
    RAISE EXCEPTION 'streams are read at READ COMMITTED only' USING ERRCODE = 'MR001';
  END IF;
  SELECT s.id, s.starts_after, greatest(p_after, s.starts_after) INTO v_stream_id, v_start, p_after
    FROM "millrace"."streams" s WHERE s.name = p_stream;
  IF v_stream_id IS NULL THEN
    v_last := "millrace"."last_offset"();
  ELSE
    -- The same order as in read_events, on which its correctness depends: first the horizon, then a newer snapshot
    -- for the events.
    SELECT h.o_last, h.o_horizon INTO v_last, v_horizon FROM "millrace"."horizon"(v_stream_id) h;
    v_held := v_horizon < v_last AND (
      SELECT 1 FROM "millrace"."events" e
        WHERE e.stream_id = v_stream_id AND e.tenant = ANY (ARRAY[p_tenant]) AND e."offset" > greatest(v_horizon, p_after)
        ORDER BY e.tenant, e."offset" LIMIT 1) IS NOT NULL;
    SELECT max(s."offset"), count(*) >= p_scan_limit INTO v_scanned, v_more
      FROM (
        SELECT e."offset" FROM "millrace"."events" e
          WHERE e.stream_id = v_stream_id AND e.tenant = ANY (ARRAY[p_tenant])
            AND e."offset" > p_after AND e."offset" <= v_horizon
          ORDER BY e.tenant, e."offset"
          LIMIT p_scan_limit
      ) s;
    FOR o_offset, o_type, o_key, v_data, v_headers, o_published, o_tenant IN
      SELECT e."offset", e.type, e.key, e.data, e.headers, encode(timestamptz_send(e.published_at), 'hex'), e.tenant
        FROM "millrace"."events" e
        WHERE e.stream_id = v_stream_id AND e.tenant = ANY (ARRAY[p_tenant])
          AND e."offset" > p_after AND e."offset" <= v_scanned
          AND (p_types IS NULL AND p_type_patterns IS NULL
            OR e.type = ANY (p_types) OR e.type LIKE ANY (p_type_patterns))
        ORDER BY e.tenant, e."offset"
        LIMIT p_limit
    LOOP
      o_data := v_data;
      o_headers := v_headers;
      RETURN NEXT;
      v_rows := v_rows + 1;
      v_bytes := v_bytes + octet_length(o_data) + coalesce(octet_length(o_headers), 0);
      EXIT WHEN v_bytes >= p_max_bytes;
    END LOOP;
    IF v_rows >= p_limit OR v_bytes >= p_max_bytes THEN
      v_more := true;
    ELSIF v_more THEN
      v_through := v_scanned;
    ELSE
      v_through := coalesce((SELECT e."offset" FROM "millrace"."events" e
        WHERE e.stream_id = v_stream_id AND e."offset" > v_start AND e."offset" <= v_horizon ORDER BY e."offset" DESC LIMIT 1), 0);
    END IF;
  END IF;

  o_offset := v_last;
  o_type := NULL;
  o_key := NULL;
  o_data := json_build_object('horizon', v_horizon, 'through', v_through, 'more', v_more, 'held', v_held,
    'last', coalesce((SELECT e."offset" FROM "millrace"."events" e
      WHERE e.stream_id = v_stream_id AND e.tenant = ANY (ARRAY[p_tenant]) AND e."offset" > v_start AND e."offset" <= v_horizon
      ORDER BY e.tenant DESC, e."offset" DESC LIMIT 1), 0));
  o_headers := NULL;
  o_published := NULL;
  o_tenant := NULL;
  RETURN NEXT;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/webhooks/recover_deliveries.sql
-- One step of `webhooks.recover` (W22): queues the next p_limit of a webhook's stored deliveries, oldest first. The last step turns a
-- disabled webhook on. Returns no row if there is no such webhook.
--
-- Between steps, the webhook pauses, or a key's newer events would pass the dead letters of a later step. If no step follows, the
-- pause ends by itself, and the next call begins anew. For five seconds after the last of several steps, a call queues nothing: it
-- comes from a second caller, who was told that there is more, and would count every event again.
--
-- The lease stays, so that its worker can save what it has sent. That worker notices the version, which grows by p_version_step.
--
-- @param p_exact, p_patterns the types of a portal link; null: all. Dead letters of other types stay dead. Their retries are queued, because
--   they are sent in any case, and later events may wait behind them.
CREATE OR REPLACE FUNCTION "millrace"."recover_deliveries"(p_id text, p_limit integer, p_version_step integer, p_exact text[], p_patterns text[])
RETURNS TABLE (o_resent integer, o_has_more boolean, o_turned_on boolean, o_stream_id integer, o_tenant text)
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_incremental_sort = off AS $$
DECLARE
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
    SELECT d.*, e.key, e."offset" IS NOT NULL AND (p_exact IS NULL OR e.type = ANY (p_exact) OR e.type LIKE ANY (p_patterns)) AS is_wanted FROM (
        SELECT d."offset", d.state, d.unit, d.attempts, greatest(d.planned_at, d.due_at) AS attempt_at FROM "millrace"."deliveries" d
          WHERE d.webhook_id = p_id AND d."offset" > v_through ORDER BY d."offset" LIMIT p_limit) d
      LEFT JOIN LATERAL (
        SELECT e."offset", e.key, e.type FROM "millrace"."events" e WHERE e.stream_id = v_webhook.stream_id AND e."offset" = d."offset" OFFSET 0) e ON true
  LOOP
    v_through := v_row."offset";
    -- An event that was given up before its turn would pass the earlier ones of its key, which are still in the stream.
    CONTINUE WHEN v_row.state = 'dead' AND (NOT v_row.is_wanted
      OR (v_row."offset" > v_webhook."offset" AND v_row.attempts = 0 AND v_row.unit IS NULL));
    o_resent := o_resent + v_row.is_wanted::integer;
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
-- From drizzle/functions/tenants/suspend_tenant.sql
-- Suspends or resumes a tenant. This marks each of its webhooks, which keep their own state. Returns the webhooks
-- that are currently being delivered to, at most 100. Null: there is no such tenant to resume. p_by is for audit_webhooks.
CREATE OR REPLACE FUNCTION "millrace"."suspend_tenant"(p_tenant text, p_suspended boolean, p_by json) RETURNS text[]
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  v_erasing boolean;
  v_ids text[];
  v_changed record;
BEGIN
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
  PERFORM "millrace"."audit_webhooks"('webhook.updated', p_by, '{suspended}', v_changed.ids, v_changed.stream_ids, v_changed.tenants, NULL);
  PERFORM "millrace"."wake_webhook"(w.id) FROM "millrace"."webhooks" w
    WHERE w.id = ANY (v_ids) AND (NOT p_suspended OR w.lease_until > clock_timestamp());
  RETURN ARRAY(
    SELECT w.id FROM "millrace"."webhooks" w
      WHERE w.id = ANY (v_ids) AND w.lease_until > clock_timestamp() LIMIT 100);
END
$$;
--> statement-breakpoint
-- Without drizzle/functions/begin_departure.sql
-- The next release runs: DROP FUNCTION "millrace"."begin_departure";
--> statement-breakpoint
-- Without drizzle/functions/tenants/begin_erasure.sql
-- The next release runs: DROP FUNCTION "millrace"."begin_erasure";
--> statement-breakpoint
-- Without drizzle/functions/end_departure.sql
-- The next release runs: DROP FUNCTION "millrace"."end_departure";
--> statement-breakpoint
-- Without drizzle/functions/export_shared.sql
-- The next release runs: DROP FUNCTION "millrace"."export_shared";
--> statement-breakpoint
-- Without drizzle/functions/tenants/export_tenant.sql
-- The next release runs: DROP FUNCTION "millrace"."export_tenant";
--> statement-breakpoint
-- Without drizzle/functions/hold_shared.sql
-- The next release runs: DROP FUNCTION "millrace"."hold_shared";
--> statement-breakpoint
-- Without drizzle/functions/hold_tenant.sql
-- The next release runs: DROP FUNCTION "millrace"."hold_tenant";
--> statement-breakpoint
-- Without drizzle/functions/tenants/import_events.sql
-- The next release runs: DROP FUNCTION "millrace"."import_events";
--> statement-breakpoint
-- Without drizzle/functions/import_shared.sql
-- The next release runs: DROP FUNCTION "millrace"."import_shared";
--> statement-breakpoint
-- Without drizzle/functions/tenants/import_tenant.sql
-- The next release runs: DROP FUNCTION "millrace"."import_tenant";
--> statement-breakpoint
-- Without drizzle/functions/join_installation.sql
-- The next release runs: DROP FUNCTION "millrace"."join_installation";
--> statement-breakpoint
-- Without drizzle/functions/tenants/settle_tenant.sql
-- The next release runs: DROP FUNCTION "millrace"."settle_tenant";
--> statement-breakpoint
-- Without drizzle/functions/hold_resident.sql
-- The next release runs: DROP FUNCTION "millrace"."hold_resident";
--> statement-breakpoint
-- Without drizzle/functions/tenants/trim_copy.sql
-- The next release runs: DROP FUNCTION "millrace"."trim_copy";
--> statement-breakpoint
-- Without drizzle/functions/webhooks/lend_from_stream.sql
-- The next release runs: DROP FUNCTION "millrace"."lend_from_stream";
--> statement-breakpoint
-- Without drizzle/functions/leases_of.sql
-- The next release runs: DROP FUNCTION "millrace"."leases_of";
--> statement-breakpoint
-- Without drizzle/functions/stamp_of.sql
-- The next release runs: DROP FUNCTION "millrace"."stamp_of";
--> statement-breakpoint
-- Without drizzle/functions/tenants/shared_columns.sql
-- The next release runs: DROP FUNCTION "millrace"."shared_columns";
--> statement-breakpoint
-- Without drizzle/functions/base/refuse_elsewhere.sql
-- The next release runs: DROP FUNCTION "millrace"."refuse_elsewhere";
--> statement-breakpoint
-- Without drizzle/functions/webhooks/lend_to_next.sql
-- The next release runs: DROP FUNCTION "millrace"."lend_to_next";
--> statement-breakpoint
-- Without drizzle/functions/assert_resident.sql
-- The next release runs: DROP FUNCTION "millrace"."assert_resident";
--> statement-breakpoint
-- Without drizzle/functions/shared_trouble.sql
-- The next release runs: DROP FUNCTION "millrace"."shared_trouble";
--> statement-breakpoint
-- Without drizzle/functions/events/first_offsets.sql
-- The next release runs: DROP FUNCTION "millrace"."first_offsets";
