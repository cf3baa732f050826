-- Compatible with processes that know 0000_baseline.
ALTER TABLE "millrace"."webhooks" ADD COLUMN "is_reported" boolean;
--> statement-breakpoint
ALTER TABLE "millrace"."webhooks" ADD COLUMN "audit_offsets" bigint[];
--> statement-breakpoint
-- From drizzle/tables.sql
-- Table settings that src/schema can't express. When this file changes, a migration contains all of it, so every
-- statement has to be repeatable.

-- Thousands of rows are inserted and deleted here, and claims have to skip rows that vacuum hasn't removed yet. So
-- don't wait until a fifth of the table is dead.
ALTER TABLE "millrace"."messages" SET (autovacuum_vacuum_scale_factor = 0.02, autovacuum_analyze_scale_factor = 0.1);

-- Leaves room on each page for another version of every row, so that saving a webhook's progress doesn't have to
-- update indexes.
ALTER TABLE "millrace"."webhooks" SET (fillfactor = 50);

-- Requests of up to a page are stored as they are. Compressing each would cost more than all else that is written for a
-- delivery.
ALTER TABLE "millrace"."sent_requests" SET (toast_tuple_target = 8160);

-- Millrace's own streams. They are created here, so that publishing to one never has to wait for another transaction
-- that is creating it.
INSERT INTO "millrace"."streams" (name, retain_age_ms) VALUES ('millrace.webhooks', 2592000000), ('millrace.audit', 2592000000)
  ON CONFLICT (name) DO NOTHING;

-- See continue_scans.sql. A new database has no old rows.
INSERT INTO "millrace"."scans" (name, due_at)
  SELECT n, CASE WHEN starts_with(n, 'old ') AND NOT EXISTS (SELECT FROM "millrace"."streams" s WHERE s.name NOT IN ('millrace.webhooks', 'millrace.audit'))
      THEN 'infinity' ELSE '-infinity' END::timestamptz
    FROM unnest(ARRAY['deliveries', 'failed events', 'readers', 'old attempts', 'old deliveries', 'old notices', 'old requests']) AS n
  ON CONFLICT (name) DO NOTHING;

-- Earlier releases didn't record whether a stream's start is gone. So once, this goes by what retention may have deleted.
UPDATE "millrace"."streams" s SET is_trimmed = true
  WHERE to_regproc('"millrace"."rebuild_consumer"') IS NULL AND (s.trimmed_through > 0 OR s.retain_count IS NOT NULL
    OR s.created_at + s.retain_age_ms::double precision * interval '1 millisecond' < now());

-- A value of this type can only be parsed in a session with the settings that Millrace's statements rely on. A statement
-- that contains one fails in other sessions before it has done anything: see src/db/settings-guard.ts.
DO $$ BEGIN
  CREATE DOMAIN "millrace"."usual_settings" AS boolean CONSTRAINT usual_settings CHECK (
    current_setting('transaction_isolation') IN ('read committed', 'read uncommitted')
    AND starts_with(current_setting('DateStyle'), 'ISO')
    AND current_setting('array_nulls') = 'on'
    AND coalesce(current_setting('plpgsql.extra_errors', true), '') IN ('', 'none')
    AND current_setting('synchronous_commit') <> 'off');
EXCEPTION WHEN duplicate_object THEN NULL;
END $$;

-- Parsing such a value also turns JIT off, before the statement is planned. That ends with the statement's own transaction.
DO $$ BEGIN
  ALTER DOMAIN "millrace"."usual_settings" ADD CONSTRAINT without_jit CHECK (set_config('jit', 'off', true) IS NOT NULL);
EXCEPTION WHEN duplicate_object THEN NULL;
END $$;
--> statement-breakpoint
-- From drizzle/functions/webhooks/audit_webhooks.sql
-- Publishes the same change of some webhooks on millrace.audit, after the caller has written their rows. The last three arrays are
-- parallel. They are passed in, because a deleted webhook has no row. An update without fields has changed nothing.
CREATE OR REPLACE FUNCTION "millrace"."audit_webhooks"(
  p_type text,
  p_by json,
  p_fields text[],
  p_ids text[],
  p_stream_ids integer[],
  p_tenants text[]
) RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_incremental_sort = off AS $$
DECLARE
  -- as many as a history shows: see get-history.ts
  v_kept CONSTANT integer := 50;
  v_count CONSTANT integer := coalesce(cardinality(p_ids), 0);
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
  FOR n IN 1 .. v_count LOOP
    CONTINUE WHEN p_tenants[n] IS NOT NULL;
    UPDATE "millrace"."webhooks" w SET audit_offsets = (v_added.o_offsets[n] || w.audit_offsets)[:v_kept] WHERE w.id = p_ids[n];
  END LOOP;
  PERFORM "millrace"."wake_stream"(v_added.o_stream_id);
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
          is_in_outage,slowed_until,slowed_rate,seen_through,newest_seen_at,is_reported,audit_offsets,
          lease_token,lease_until,lease_version,owner,subscription,expires_at,lost_through}'));
END
$$;
--> statement-breakpoint
-- From drizzle/functions/webhooks/write_webhooks.sql
-- Writes the state of webhooks locked by hold_webhooks: their offset, whether they work, and whether the lease is
-- kept.
--
-- p_flags is a sum: 1 releases the lease, 2 renews it, 4: as many deliveries are in trouble as allowed, 8: an
-- attempt has succeeded, 16: the last attempt failed, 32: deliveries in trouble were written, 64: the caller knows that
-- the webhook was changed, 128: an event has failed its last attempt, 256: an outage has ended (see plan_tries), 512: the
-- last failure was part of an outage. p_disable has the reasons for webhooks to disable, by id, and p_settled what is done beyond
-- the offset.
--
-- While its endpoint has asked for a pause, a webhook counts as saturated, and is due when the pause ends. So the claims of every
-- release leave it alone until then (W19).
--
-- A webhook is also disabled when an event fails its last attempt, and all attempts have failed for disable_after_ms.
--
-- After a change, the next worker has to look at all events after the offset again, because it may want some that this
-- one has skipped. So the offset stays. The lease is only released if the caller knows about the change, because only
-- then does p_settled list what must not be sent again.
--
-- o_news has, as JSON, the state of webhooks for which it is news to the caller: those that are no longer active
-- (or whose tenant is suspended, which counts as paused), have a retry, or have another version than in p_versions.
-- o_kept has the webhooks that were to be released, but weren't because of such a change. The other results are the
-- operational events: a webhook works again, or was disabled.
CREATE OR REPLACE FUNCTION "millrace"."write_webhooks"(
  p_held_ids text[],
  p_not_healthy text[],
  p_states text[],
  p_failing_since timestamptz[],
  p_disable_after timestamptz[],
  p_ids text[],
  p_offsets bigint[],
  p_flags integer[],
  p_versions bigint[],
  p_disable json,
  p_settled json,
  p_lease_ms integer,
  OUT o_news text,
  OUT o_kept text[],
  OUT o_types text[],
  OUT o_keys text[],
  OUT o_data text[]
)
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_nestloop = off SET enable_mergejoin = off AS $$
DECLARE
  -- Earlier releases read disable_after as this long after the first failure, so it is that for every disable_after_ms.
  v_default_limit CONSTANT interval := interval '120 hours';
  v_lease CONSTANT interval := p_lease_ms * interval '1 millisecond';
  v_released text[];
  v_now timestamptz;
BEGIN
  -- Usually all went well, and the webhooks are given back. Setting up the statement below would cost more than that work.
  IF p_flags <@ '{1,9}' AND p_not_healthy IS NULL AND p_disable IS NULL AND p_settled IS NULL THEN
    WITH released AS (
      UPDATE "millrace"."webhooks" w
        SET "offset" = greatest(w."offset", l."offset"), saturated = false, lease_token = NULL, lease_until = NULL
        FROM unnest(p_ids, p_offsets, p_versions) AS l (id, "offset", version)
        WHERE w.id = ANY (p_held_ids) AND w.id = l.id AND w.lease_version = l.version
          AND NOT w.suspended AND w.due_at IS NULL AND w.settled IS NULL AND (w.slowed_until > now()) IS NOT TRUE
        RETURNING w.id
    )
    SELECT ARRAY(SELECT r.id FROM released r) INTO v_released;
    IF cardinality(v_released) = cardinality(p_held_ids) THEN
      o_news := '[]';
      RETURN;
    END IF;
    p_held_ids := ARRAY(SELECT unnest(p_held_ids) EXCEPT SELECT unnest(v_released));
  END IF;
  v_now := clock_timestamp();
  WITH lane AS MATERIALIZED (
    SELECT l.id, l."offset", l.version, l.flags & 1 <> 0 AS release, l.flags & 2 <> 0 AS renew,
        l.flags & 4 <> 0 AS saturated, l.flags & 8 <> 0 AS succeeded, l.flags & 16 <> 0 AS failed,
        l.flags & 32 <> 0 AS troubled, l.flags & 64 <> 0 AS changed, l.flags & 512 <> 0 AS is_in_outage,
        p_disable ->> l.id AS disable, coalesce(h.state, 'active') AS was, h.failing_since AS failed_since,
        p_disable ->> l.id IS NOT NULL OR (l.flags & 136 = 128 AND h.disable_after - v_default_limit + (
          SELECT w.disable_after_ms * interval '1 millisecond' FROM "millrace"."webhooks" w WHERE w.id = l.id
        ) < clock_timestamp()) AS over
      FROM unnest(p_ids, p_offsets, p_flags, p_versions) AS l (id, "offset", flags, version)
      LEFT JOIN unnest(p_not_healthy, p_states, p_failing_since, p_disable_after)
        AS h (id, state, failing_since, disable_after) ON h.id = l.id
  ), flushed AS (
    UPDATE "millrace"."webhooks" w SET
        "offset" = CASE WHEN w.lease_version = l.version THEN greatest(w."offset", l."offset") ELSE w."offset" END,
        -- the change may have made room
        saturated = (l.saturated AND w.lease_version = l.version) OR (w.slowed_until > v_now) IS TRUE,
        seen_through = CASE WHEN l.saturated AND (w.slowed_until > v_now) IS NOT TRUE THEN w.seen_through END,
        is_in_outage = CASE WHEN l.failed THEN l.is_in_outage ELSE w.is_in_outage END,
        settled = CASE
          WHEN w.lease_version <> l.version AND NOT l.changed THEN w.settled
          WHEN w.lease_version <> l.version OR greatest((coalesce(p_settled -> l.id, w.settled) ->> 'to')::bigint,
            (coalesce(p_settled -> l.id, w.settled) -> 'done' ->> -1)::bigint) > l."offset"
          THEN coalesce(p_settled -> l.id, w.settled) END,
        lease_token = CASE WHEN l.release AND (l.changed OR w.lease_version = l.version) THEN NULL
          ELSE w.lease_token END,
        -- Keeping the old end saves index updates. An end that is near is always replaced: a claim that saw it pass
        -- has older data than what is written here, and must find the row changed.
        lease_until = CASE WHEN l.release AND (l.changed OR w.lease_version = l.version) THEN NULL
          WHEN l.renew OR w.lease_until < clock_timestamp() + v_lease / 2
          -- a flush that arrives late must not shorten a lease that has grown since
          THEN greatest(clock_timestamp() + v_lease, w.lease_until + interval '1 microsecond')
          ELSE w.lease_until END,
        -- a webhook without a retry only gets one when rows are written
        due_at = CASE WHEN w.slowed_until > v_now THEN w.slowed_until WHEN w.due_at IS NOT NULL OR l.troubled THEN (
          SELECT d.due_at FROM "millrace"."deliveries" d
            WHERE d.webhook_id = w.id AND d.state = 'retrying' ORDER BY d.due_at LIMIT 1) END,
        failing_since = CASE
          WHEN l.succeeded AND NOT l.failed THEN NULL
          WHEN l.succeeded THEN clock_timestamp()
          WHEN l.failed THEN coalesce(w.failing_since, clock_timestamp())
          ELSE w.failing_since END,
        disable_after = CASE
          -- once it is enabled again, its time starts anew
          WHEN l.over OR (l.succeeded AND NOT l.failed) THEN NULL
          WHEN l.succeeded THEN clock_timestamp() + v_default_limit
          WHEN l.failed THEN coalesce(w.disable_after, clock_timestamp() + v_default_limit)
          ELSE w.disable_after END,
        state = CASE WHEN w.state = 'active' AND l.over THEN 'disabled' ELSE w.state END,
        state_reason = CASE WHEN w.state <> 'active' THEN w.state_reason ELSE coalesce(l.disable,
          CASE WHEN l.over THEN (
            SELECT format('every attempt has failed for %s %s%s', w.disable_after_ms / u.ms, u.name,
                CASE WHEN w.disable_after_ms > u.ms THEN 's' END)
              FROM (VALUES (86400000, 'day'), (3600000, 'hour'), (60000, 'minute'), (1000, 'second'), (1, 'millisecond')) AS u (ms, name)
              WHERE w.disable_after_ms % u.ms = 0 ORDER BY u.ms DESC LIMIT 1) END, w.state_reason) END,
        updated_at = CASE WHEN w.state = 'active' AND l.over THEN clock_timestamp() ELSE w.updated_at END
      FROM lane l
      WHERE w.id = ANY (p_held_ids) AND w.id = l.id
      RETURNING w.id, w.stream_id, w.state, w.suspended, w.state_reason, w.due_at, w.lease_version, l.version,
        l.release AND w.lease_token IS NOT NULL AS kept, l.failed_since, w.is_reported,
        CASE WHEN l.was = 'active' AND w.state = 'disabled' THEN 'webhook.disabled'
          WHEN l.failed_since IS NOT NULL AND l.succeeded AND NOT l.failed AND NOT l.over
          THEN 'webhook.recovered' END AS news
  ), told AS (
    -- for webhooks on the operational stream itself, only report that they were disabled, which happens once
    SELECT f.id, f.news, CASE f.news
        WHEN 'webhook.disabled' THEN json_build_object('webhookId', f.id, 'stream', s.name, 'reason', f.state_reason)
        ELSE json_build_object('webhookId', f.id, 'stream', s.name, 'failingSince',
          to_char(f.failed_since AT TIME ZONE 'UTC', 'YYYY-MM-DD"T"HH24:MI:SS.MS"Z"'), 'wasReported', f.is_reported IS NOT NULL) END AS data
      FROM flushed f JOIN "millrace"."streams" s ON s.id = f.stream_id
      WHERE f.news = 'webhook.disabled' OR (f.news IS NOT NULL AND s.name <> 'millrace.webhooks')
  )
  SELECT
      (SELECT coalesce(json_agg(json_build_object('webhookId', f.id, 'state',
        CASE WHEN f.suspended AND f.state = 'active' THEN 'paused' ELSE f.state END, 'version', f.lease_version,
        'dueInMs', ceil(extract(epoch FROM f.due_at - clock_timestamp()) * 1000))), '[]')
        FROM flushed f
        WHERE f.state <> 'active' OR f.suspended OR f.due_at IS NOT NULL OR f.lease_version <> f.version)::text,
      (SELECT array_agg(f.id) FROM flushed f WHERE f.kept),
      (SELECT array_agg(t.news) FROM told t),
      (SELECT array_agg(t.id) FROM told t),
      (SELECT array_agg(t.data::text) FROM told t)
    INTO o_news, o_kept, o_types, o_keys, o_data;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/webhooks/report_failing.sql
-- The step of flush_outcomes that finds the `webhook.failing` events: one for each outage, with the first failure after 30 minutes
-- without a success. p_not_healthy are locked, and already written. p_log is that of flush_outcomes.
--
-- A webhook stays reported until it has recovered. A lone success between two failures of one flush publishes no
-- `webhook.recovered`, so it doesn't end the outage here either. But one that was disabled gets a new deadline when it is resumed,
-- and so another warning.
CREATE OR REPLACE FUNCTION "millrace"."report_failing"(p_not_healthy text[], p_log json, OUT o_keys text[], OUT o_data text[])
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off AS $$
DECLARE
  -- see write_webhooks
  v_default_limit CONSTANT interval := interval '120 hours';
  v_iso CONSTANT text := 'YYYY-MM-DD"T"HH24:MI:SS.MS"Z"';
  v_webhook record;
  v_failures jsonb;
BEGIN
  FOR v_webhook IN
    SELECT w.id, w.is_reported, w.disable_after - v_default_limit AS since, w.failing_since, w.disable_after_ms,
        (SELECT s.name FROM "millrace"."streams" s WHERE s.id = w.stream_id) AS stream
      FROM "millrace"."webhooks" w
      WHERE w.id = ANY (p_not_healthy) AND CASE WHEN w.failing_since IS NULL THEN w.is_reported IS NOT NULL
        WHEN w.is_reported THEN w.state = 'disabled'
        ELSE w.state = 'active' AND w.disable_after IS NOT NULL
          AND greatest(w.failing_since, w.disable_after - v_default_limit) <= clock_timestamp() - interval '30 minutes' END
  LOOP
    IF v_webhook.is_reported OR v_webhook.failing_since IS NULL THEN
      UPDATE "millrace"."webhooks" w SET is_reported = CASE WHEN w.failing_since IS NOT NULL THEN false END WHERE w.id = v_webhook.id;
      CONTINUE;
    END IF;
    -- the last failure of each webhook
    v_failures := coalesce(v_failures, (
      SELECT jsonb_object_agg(a.id, to_jsonb(a)) FROM json_to_recordset(p_log) AS a (id text, outcome text, status integer, error text)
        WHERE a.outcome <> 'delivered'), '{}');
    -- an alert about a webhook on the stream of alerts would wait behind that webhook's own failure
    CONTINUE WHEN NOT v_failures ? v_webhook.id OR v_webhook.stream = 'millrace.webhooks';
    UPDATE "millrace"."webhooks" w SET is_reported = true WHERE w.id = v_webhook.id;
    o_keys := o_keys || v_webhook.id;
    o_data := o_data || json_build_object('webhookId', v_webhook.id, 'stream', v_webhook.stream,
      'failingSince', to_char(greatest(v_webhook.failing_since, v_webhook.since) AT TIME ZONE 'UTC', v_iso),
      'disableAt', to_char((v_webhook.since + v_webhook.disable_after_ms * interval '1 millisecond') AT TIME ZONE 'UTC', v_iso),
      'status', v_failures -> v_webhook.id -> 'status', 'error', v_failures -> v_webhook.id -> 'error')::text;
  END LOOP;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/webhooks/flush_outcomes.sql
-- Writes the outcomes of many webhooks: offsets, deliveries in trouble, the attempt log and leases. Publishes
-- operational events, such as a disabled webhook. The arrays p_ids to p_versions, p_success_counts and p_successes
-- have an entry for each webhook; write_webhooks and log_successes explain them. The lease token guards each
-- webhook's part, so a worker that lost its lease changes nothing. The results are JSON: nothing was written for
-- webhooks in o_lost, which lost their lease, and in o_busy, which someone else is changing right now. For all
-- others, o_news has their state if it is news to the caller.
--
-- This is a function because sessions cache the plans of functions: as a plain statement, it took 2 ms to parse and
-- plan, and 0.3 ms to run.
CREATE OR REPLACE FUNCTION "millrace"."flush_outcomes"(
  p_ids text[],
  p_tokens uuid[],
  p_offsets bigint[],
  p_flags integer[],
  p_versions bigint[],
  p_disable json,
  p_settled json,
  p_rows json,
  p_promote json,
  p_log json,
  p_success_counts integer[],
  p_successes text[],
  p_lease_ms integer,
  OUT o_news text,
  OUT o_busy text,
  OUT o_lost text
)
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  v_held record;
  v_dead record;
  v_now record;
  v_failing record;
  v_types text[];
  v_told integer;
  -- the failing webhooks of which an event has had its last attempt
  v_exhausted text[];
  v_trimmed json;
  -- the claims whose webhooks were released, and how many webhooks of each
  v_claims uuid[];
  v_counts integer[];
BEGIN
  v_held := "millrace"."hold_webhooks"(p_ids, p_tokens);
  -- The log says which events have used their last attempt, whichever release the worker has. A dead letter that isn't in the log
  -- has lost its event, so its previous attempt was its last. That only counts if it was late enough: while no worker ran, the
  -- endpoint may have recovered.
  IF v_held.o_not_healthy IS NOT NULL AND coalesce(p_rows, p_log) IS NOT NULL THEN
    v_exhausted := ARRAY(SELECT a.id FROM json_to_recordset(p_log) AS a (id text, outcome text) WHERE a.outcome = 'dead');
    SELECT json_agg(r) INTO v_trimmed FROM json_to_recordset(p_rows) AS r (id text, "offset" bigint, state text, attempts integer)
      WHERE r.state = 'dead' AND r.attempts > 0 AND r.id NOT IN (SELECT unnest(v_exhausted));
    IF v_trimmed IS NOT NULL THEN
      -- this is rare, and a plan that was kept from small tables would scan them
      EXECUTE $sql$SELECT $1 || ARRAY(
        SELECT r.id FROM json_to_recordset($2) AS r (id text, "offset" bigint)
          WHERE (SELECT d.updated_at FROM "millrace"."deliveries" d WHERE d.webhook_id = r.id AND d."offset" = r."offset") > (
            SELECT w.disable_after - interval '120 hours' + w.disable_after_ms * interval '1 millisecond'
              FROM "millrace"."webhooks" w WHERE w.id = r.id))$sql$
        INTO v_exhausted USING v_exhausted, v_trimmed;
    END IF;
    p_flags := ARRAY(
      SELECT l.flags | CASE WHEN l.id IN (SELECT unnest(v_exhausted)) THEN 128 ELSE 0 END
        FROM unnest(p_ids, p_flags) WITH ORDINALITY AS l (id, flags, place) ORDER BY l.place);
  END IF;
  SELECT '{}'::text[] AS o_keys, '{}'::text[] AS o_data INTO v_dead;
  IF coalesce(p_rows, p_promote, p_log) IS NOT NULL THEN
    SELECT * INTO v_dead
      FROM "millrace"."write_deliveries"(
        v_held.o_ids, p_rows, "millrace"."units_to_promote"(p_ids, p_flags, p_versions, p_rows, p_promote), p_log);
  END IF;
  IF v_held.o_not_healthy IS NOT NULL OR p_rows IS NOT NULL THEN
    PERFORM "millrace"."plan_tries"(v_held.o_ids, p_ids, p_flags, p_rows, p_log);
  END IF;
  IF p_success_counts IS NOT NULL THEN
    PERFORM "millrace"."log_successes"(p_ids, p_success_counts, p_successes, coalesce(v_held.o_busy || v_held.o_lost, '{}'));
  END IF;
  v_now := "millrace"."write_webhooks"(
    v_held.o_ids, v_held.o_not_healthy, v_held.o_states, v_held.o_failing_since, v_held.o_disable_after,
    p_ids, p_offsets, p_flags, p_versions, p_disable, p_settled, p_lease_ms);
  IF v_held.o_not_healthy IS NOT NULL THEN
    v_failing := "millrace"."report_failing"(v_held.o_not_healthy, p_log);
    IF v_failing.o_keys IS NOT NULL THEN
      v_now.o_types := v_now.o_types || array_fill('webhook.failing'::text, ARRAY[cardinality(v_failing.o_keys)]);
      v_now.o_keys := v_now.o_keys || v_failing.o_keys;
      v_now.o_data := v_now.o_data || v_failing.o_data;
    END IF;
  END IF;
  SELECT array_agg(c.token), array_agg(c.count) INTO v_claims, v_counts
    FROM (
      SELECT l.token, count(*) FROM unnest(p_ids, p_tokens, p_flags) AS l (id, token, flags)
        WHERE l.flags & 1 <> 0 AND l.id <> ALL (coalesce(v_held.o_busy || v_held.o_lost || v_now.o_kept, '{}'))
        GROUP BY l.token
    ) c;
  IF v_claims IS NOT NULL THEN
    PERFORM "millrace"."end_leases"(v_claims, v_counts);
  END IF;
  v_types := array_fill('webhook.exhausted'::text, ARRAY[coalesce(cardinality(v_dead.o_keys), 0)]) || v_now.o_types;
  IF cardinality(v_types) > 0 THEN
    SELECT a.o_stream_id INTO v_told FROM "millrace"."append"(
      'millrace.webhooks', v_types, v_dead.o_keys || v_now.o_keys, v_dead.o_data || v_now.o_data,
      array_fill(NULL::text, ARRAY[cardinality(v_types)]), NULL, NULL) a;
    PERFORM "millrace"."wake_stream"(v_told);
  END IF;
  o_news := v_now.o_news;
  o_busy := array_to_json(coalesce(v_held.o_busy, '{}'));
  o_lost := array_to_json(coalesce(v_held.o_lost, '{}'));
END
$$;
--> statement-breakpoint
-- From drizzle/functions/base/refuse_elsewhere.sql
-- Rejects events of tenants that belong to another database, whoever publishes them. This trigger only exists in
-- databases that share an installation with others: see join_installation.
--
-- It runs after offsets were taken. So if it accepts an event while the tenant is just being paused for a move,
-- is_undecided knows about it. Events that Millrace publishes about a tenant's webhook are always accepted, because
-- they must not disturb deliveries or changes.
CREATE OR REPLACE FUNCTION "millrace"."refuse_elsewhere"() RETURNS trigger
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  v_arriving text := coalesce(current_setting('millrace.arriving', true), '');
BEGIN
  PERFORM "millrace"."assert_resident"(ARRAY(
    SELECT DISTINCT a.tenant FROM added a
      WHERE a.tenant <> v_arriving
        AND a.stream_id NOT IN (SELECT s.id FROM "millrace"."streams" s WHERE s.name IN ('millrace.webhooks', 'millrace.audit'))));
  RETURN NULL;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/events/last_event_at.sql
-- When the last event of a tenant was published, in the first 100 streams with its events. Events that Millrace
-- publishes about the tenant's webhooks don't count.
CREATE OR REPLACE FUNCTION "millrace"."last_event_at"(p_tenant text) RETURNS timestamptz
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off AS $$
DECLARE
  v_own integer[];
  v_stream_id integer := 0;
  v_at timestamptz;
  v_last timestamptz;
BEGIN
  v_own := ARRAY(SELECT s.id FROM "millrace"."streams" s WHERE s.name IN ('millrace.webhooks', 'millrace.audit'));
  FOR v_streams IN 1..100 LOOP
    SELECT e.stream_id INTO v_stream_id FROM "millrace"."events" e
      WHERE e.tenant = p_tenant AND e.stream_id > v_stream_id ORDER BY e.stream_id LIMIT 1;
    EXIT WHEN NOT FOUND;
    CONTINUE WHEN v_stream_id = ANY (v_own);
    SELECT e.published_at INTO v_at FROM "millrace"."events" e
      WHERE e.tenant = p_tenant AND e.stream_id = v_stream_id ORDER BY e."offset" DESC LIMIT 1;
    v_last := greatest(v_last, v_at);
  END LOOP;
  RETURN v_last;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/webhooks/webhooks_behind.sql
-- Lists up to p_scan active webhooks that have an event which they haven't tried, the oldest first. o_since: when the oldest was
-- published. o_capped: there may be others.
--
-- With fewer than p_scan webhooks, or only a few for each stream, it checks each. Otherwise, it checks those that are leased, are in
-- the backlog, or have events that the backlog doesn't cover yet. If that can't tell, it also checks up to ten times p_scan others.
--
-- @param p_before only events from before then, and no webhooks whose events wait for a retry; null: all
CREATE OR REPLACE FUNCTION "millrace"."webhooks_behind"(
  p_before timestamptz, p_scan integer, OUT o_ids text[], OUT o_since timestamptz, OUT o_capped boolean)
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_incremental_sort = off
SET max_parallel_workers_per_gather = 0 AS $$
DECLARE
  -- looking at a stream costs as much as checking two webhooks
  v_few CONSTANT integer := greatest(p_scan, 2 * (SELECT count(*) FROM "millrace"."streams"));
  v_most CONSTANT integer := greatest(10 * p_scan, v_few);
  -- unread_events would take many seconds for all customers, and in an outage the exact number doesn't matter
  v_asked CONSTANT integer := 10000;
  v_listed CONSTANT integer := least(p_scan, 5000);
  v_checks_all boolean := NOT EXISTS (SELECT w."offset" FROM "millrace"."webhooks" w OFFSET v_few - 1);
  v_reads_all boolean := v_checks_all;
  v_last jsonb;
  v_ids text[];
BEGIN
  o_capped := false;
  IF NOT v_checks_all THEN
    SELECT u.o_last, u.o_capped INTO v_last, o_capped FROM "millrace"."unrouted_events"(coalesce(p_before, 'infinity'), v_most) u;
    WITH RECURSIVE lines (format) AS (
      (SELECT b.format FROM "millrace"."backlog" b ORDER BY b.format LIMIT 1)
      UNION ALL
      SELECT (SELECT b.format FROM "millrace"."backlog" b WHERE b.format > k.format ORDER BY b.format LIMIT 1) FROM lines k WHERE k.format IS NOT NULL
    )
    SELECT array_agg(b.webhook_id), o_capped OR count(*) >= p_scan INTO v_ids, o_capped
      FROM lines k CROSS JOIN LATERAL (
        SELECT b.webhook_id FROM "millrace"."backlog" b
          WHERE b.format = k.format AND b.due_at <= CASE WHEN p_before IS NULL THEN 'infinity' ELSE now() END
          ORDER BY b.due_at LIMIT p_scan) b;
    -- the backlog is incomplete until its stream has been checked
    o_capped := o_capped OR EXISTS (SELECT FROM "millrace"."routed_streams" r WHERE r.checked_at = 'epoch' AND r.through > 0);
    v_ids := v_ids || ARRAY(SELECT unnest(l.webhook_ids) FROM "millrace"."webhook_leases" l LIMIT p_scan);
    IF o_capped THEN
      o_capped := EXISTS (SELECT w."offset" FROM "millrace"."webhooks" w OFFSET v_most);
      v_checks_all := NOT o_capped;
      v_ids := v_ids || ARRAY(SELECT w.id FROM "millrace"."webhooks" w WHERE o_capped LIMIT 10 * p_scan);
    END IF;
    -- finding a webhook by an index takes about four pages
    v_reads_all := v_checks_all OR 4 * (cardinality(v_ids) + (SELECT count(*) FROM jsonb_object_keys(v_last)))
      > pg_relation_size('"millrace"."webhooks"') / 8192;
  END IF;
  WITH unrouted AS (
    SELECT split_part(l.key, ' ', 1)::integer AS stream_id, substr(l.key, strpos(l.key, ' ') + 1) AS tenant, l.value::bigint AS last
      FROM jsonb_each(v_last) l WHERE NOT v_reads_all
  ), likely AS MATERIALIZED (
    SELECT w.id, w.stream_id, w.tenant, w."offset" FROM (
        SELECT * FROM "millrace"."webhooks" w WHERE v_reads_all
          AND (v_checks_all OR w."offset" < (v_last -> concat(w.stream_id, ' ', w.tenant))::bigint OR w.id IN (SELECT unnest(v_ids)))
        UNION ALL
        (SELECT * FROM "millrace"."webhooks" w WHERE NOT v_reads_all AND w.id = ANY (v_ids) OFFSET 0)
        UNION ALL
        -- BETWEEN and ORDER BY choose the indexes
        SELECT w.* FROM unrouted u CROSS JOIN LATERAL (
            (SELECT * FROM "millrace"."webhooks" w WHERE u.tenant = '' AND w.stream_id = u.stream_id AND w.tenant IS NULL
              ORDER BY "millrace"."format_key"(w.stream_id, w.format), w.tenant OFFSET 0)
            UNION ALL
            (SELECT * FROM "millrace"."webhooks" w WHERE u.tenant <> '' AND w.stream_id = u.stream_id AND w.tenant BETWEEN u.tenant AND u.tenant
              ORDER BY w.tenant OFFSET 0)) w
          WHERE w."offset" < u.last AND w.id NOT IN (SELECT unnest(v_ids))) w
      WHERE w.state = 'active' AND NOT w.suspended AND (p_before IS NULL OR NOT w.saturated OR w.due_at IS NULL) LIMIT 2 * v_most
  ), behind AS MATERIALIZED (
    SELECT w.*, f.o_first FROM likely w CROSS JOIN LATERAL "millrace"."first_event"(w.stream_id, w.tenant, w."offset") f
      ORDER BY f.o_first LIMIT v_asked
  )
  SELECT coalesce(array_agg(b.id ORDER BY b.since, b.o_first), '{}'), min(b.since),
      o_capped OR count(*) = v_listed OR (SELECT count(*) FROM likely) = 2 * v_most OR (SELECT count(*) FROM behind) = v_asked
    INTO o_ids, o_since, o_capped FROM (
      SELECT b.id, b.o_first, u.o_untried_since AS since
        FROM behind b CROSS JOIN LATERAL "millrace"."unread_events"(b.stream_id, 'webhook', coalesce(b.tenant, ''), b.id, 1) u
        WHERE u.o_untried_since < coalesce(p_before, 'infinity') AND (p_before IS NULL
          OR (SELECT e.published_at FROM "millrace"."events" e WHERE e.stream_id = b.stream_id AND e."offset" = b.o_first) < p_before)
        LIMIT v_listed) b;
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
  PERFORM "millrace"."audit_webhooks"('webhook.updated', p_by, '{suspended}', v_changed.ids, v_changed.stream_ids, v_changed.tenants);
  PERFORM "millrace"."wake_webhook"(w.id) FROM "millrace"."webhooks" w
    WHERE w.id = ANY (v_ids) AND (NOT p_suspended OR w.lease_until > clock_timestamp());
  RETURN ARRAY(
    SELECT w.id FROM "millrace"."webhooks" w
      WHERE w.id = ANY (v_ids) AND w.lease_until > clock_timestamp() LIMIT 100);
END
$$;
--> statement-breakpoint
-- From drizzle/functions/legacy/suspend_tenant.sql
-- suspend_tenant_2 for earlier releases, which don't say who calls.
CREATE OR REPLACE FUNCTION "millrace"."suspend_tenant"(p_tenant text, p_suspended boolean) RETURNS text[]
LANGUAGE sql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
  SELECT "millrace"."suspend_tenant_2"(p_tenant, p_suspended, NULL)
$$;
