-- Compatible with processes that know 0097_older_grants.
ALTER TABLE "millrace"."webhooks" ADD COLUMN "last_test" json;
--> statement-breakpoint
ALTER TABLE "millrace"."webhooks" ADD COLUMN "tested_url_hash" bigint;
--> statement-breakpoint
-- From drizzle/functions/webhooks/audit_webhooks.sql
-- Publishes the same change of some webhooks on millrace.audit, after the caller has written their rows. p_ids and the next two arrays
-- are parallel. They are passed in, because a deleted webhook has no row. An update without fields has changed nothing.
--
-- p_old_url is the URL before an update. Like the new one, it stays out of the event (W21).
--
-- The `keyName` of p_by is stored beside `by`, because a server of 0.9.0 shows a customer all of `by` except its name.
CREATE OR REPLACE FUNCTION "millrace"."audit_webhooks"(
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
  -- the changes that the webhook's own row lists. Older ones go to `webhook_changes`
  v_kept CONSTANT integer := 50;
  v_count CONSTANT integer := coalesce(cardinality(p_ids), 0);
  -- a role whose grants were written by hand may lack these
  v_may_note CONSTANT boolean := has_table_privilege('"millrace"."webhook_changes"', 'INSERT')
    AND has_table_privilege('"millrace"."events"', 'SELECT');
  v_key_name CONSTANT text := p_by ->> 'keyName';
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
      SELECT CASE WHEN p_fields = '{state}' AND d.state = 'disabled' THEN (to_jsonb(d) || jsonb_build_object('reason', (
            SELECT w.state_reason FROM "millrace"."webhooks" w WHERE w.id = d."webhookId")))::text
          WHEN v_key_name IS NULL THEN row_to_json(d)::text
          ELSE ((to_jsonb(d) #- '{by,keyName}') || jsonb_build_object('keyName', v_key_name))::text END FROM (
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
-- From drizzle/functions/webhooks/audit_disabled.sql
-- The step of write_outcomes that adds a disabling to the history. The webhooks p_ids are locked, and already written.
CREATE OR REPLACE FUNCTION "millrace"."audit_disabled"(p_ids text[]) RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_incremental_sort = off AS $$
BEGIN
  PERFORM "millrace"."audit_webhooks"('webhook.updated', '{"kind":"system","name":null,"isCustomer":false}', '{state}',
      array_agg(w.id), array_agg(w.stream_id), array_agg(w.tenant), NULL)
    FROM unnest(p_ids) AS c (id)
    CROSS JOIN LATERAL (SELECT w.id, w.stream_id, w.tenant FROM "millrace"."webhooks" w WHERE w.id = c.id OFFSET 0) w;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/webhooks/url_hash.sql
-- Identifies the URL of a webhook. A secret URL is in p_sealed_auth, and p_url only has its origin.
CREATE OR REPLACE FUNCTION "millrace"."url_hash"(p_url text, p_sealed_auth text) RETURNS bigint
LANGUAGE sql IMMUTABLE SET search_path = pg_catalog, pg_temp AS $$
  SELECT hashtextextended(CASE WHEN right(p_url, 8) = '/#hidden' THEN p_sealed_auth ELSE p_url END, 0)
$$;
--> statement-breakpoint
-- From drizzle/functions/webhooks/save_last_test.sql
-- Stores the outcome of a test, unless the webhook has got another URL since p_url_hash was read. No worker needs to know of it.
-- The time-out is for an open transaction that has changed the webhook, and may itself be waiting for the test.
CREATE OR REPLACE FUNCTION "millrace"."save_last_test"(p_id text, p_url_hash bigint, p_outcome json) RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_incremental_sort = off SET lock_timeout = '1s' AS $$
BEGIN
  UPDATE "millrace"."webhooks" w SET last_test = p_outcome, tested_url_hash = p_url_hash
    WHERE w.id = p_id AND "millrace"."url_hash"(w.url, w.sealed_auth) = p_url_hash;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/webhooks/write_outcomes.sql
-- Writes the outcomes of many webhooks: offsets, deliveries in trouble, the attempt log, receipts and leases. Publishes
-- operational events, such as a disabled webhook. The arrays p_ids to p_versions, p_success_counts and p_successes
-- have an entry for each webhook; write_webhooks and write_receipts explain them. The lease token guards each
-- webhook's part, so a worker that lost its lease changes nothing. The results are JSON: nothing was written for
-- webhooks in o_lost, which lost their lease, and in o_busy, which someone else is changing right now. For all
-- others, o_news has their state if it is news to the caller. p_worker is the caller's name, for the attempt log.
--
-- p_flags lists by id what is true of only a few webhooks:
-- - saturated: as many deliveries are in trouble as allowed. troubled: it has an entry in p_rows or p_promote.
-- - failed: its last attempt has failed. isInOutage: that was part of an outage. recovered: an outage has ended.
-- - changed: the caller knows that the webhook was changed. isRepeat: it repeats a flush that has failed.
--
-- This is a function because sessions cache the plans of functions: as a plain statement, it took 2 ms to parse and
-- plan, and 0.3 ms to run.
CREATE OR REPLACE FUNCTION "millrace"."write_outcomes"(
  p_ids text[],
  p_tokens uuid[],
  p_offsets bigint[],
  p_releases boolean[],
  p_renews boolean[],
  p_succeeded boolean[],
  p_versions bigint[],
  p_flags jsonb,
  p_disable json,
  p_settled json,
  p_rows json,
  p_promote json,
  p_log json,
  p_success_counts integer[],
  p_successes text[],
  p_lease_ms integer,
  p_worker text,
  OUT o_news text,
  OUT o_busy text,
  OUT o_lost text
)
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  v_released text[];
  -- all other webhooks
  v_ids text[] := p_ids;
  v_tokens uuid[] := p_tokens;
  v_held record;
  -- the held webhooks with deliveries or attempts to write, so that one failure costs the others no look-up
  v_written text[];
  v_dead record;
  v_now record;
  v_failing record;
  v_types text[];
  v_told integer;
  -- the failing webhooks of which an event has had its last attempt
  v_exhausted text[] := '{}';
  v_trimmed json;
  -- the attempts that can raise an alert or disable their webhook
  v_counted json;
  -- the claims whose webhooks were released, and how many webhooks of each
  v_claims uuid[];
  v_counts integer[];
  -- p_log, for the receipts
  v_delivered json;
BEGIN
  -- Usually all went well, and the webhooks are given back.
  IF true = ALL (p_releases) AND p_flags IS NULL AND coalesce(p_disable, p_settled, p_rows, p_promote, p_log) IS NULL THEN
    v_released := "millrace"."release_webhooks"(p_ids, p_tokens, p_offsets, p_versions);
    SELECT coalesce(array_agg(l.id), '{}'), array_agg(l.token) INTO v_ids, v_tokens
      FROM unnest(p_ids, p_tokens) AS l (id, token) WHERE cardinality(v_released) < cardinality(p_ids) AND l.id <> ALL (v_released);
  END IF;
  v_held := "millrace"."hold_webhooks"(v_ids, v_tokens);
  SELECT '{}'::text[] AS o_keys, '{}'::text[] AS o_data INTO v_dead;
  -- The steps below give up on a locked row. The lock of a migration or of CREATE INDEX is no webhook's fault, so this outwaits it.
  IF v_held.o_not_healthy IS NOT NULL OR coalesce(p_rows, p_promote, p_log) IS NOT NULL THEN
    LOCK TABLE "millrace"."attempts", "millrace"."deliveries", "millrace"."failed_events" IN ROW EXCLUSIVE MODE;
  END IF;
  IF p_rows IS NOT NULL THEN
    p_rows := "millrace"."without_dropped_rows"(p_ids, p_flags, p_versions, p_rows);
  END IF;
  IF coalesce(p_rows, p_promote, p_log) IS NOT NULL THEN
    SELECT * INTO p_flags, p_disable, p_log, v_counted FROM "millrace"."end_single_tries"(v_held.o_ids, p_rows, p_flags, p_disable, p_log);
    -- The log says which events have used their last attempt. A dead letter that isn't in the log
    -- has lost its event, so its previous attempt was its last. That only counts if it was late enough: while no worker ran, the
    -- endpoint may have recovered.
    IF v_held.o_not_healthy IS NOT NULL THEN
      v_exhausted := ARRAY(SELECT a.id FROM json_to_recordset(v_counted) AS a (id text, outcome text) WHERE a.outcome = 'dead');
      SELECT json_agg(r) INTO v_trimmed FROM json_to_recordset(p_rows) AS r (id text, "offset" bigint, state text, attempts integer)
        WHERE r.state = 'dead' AND r.attempts > 0 AND r.id NOT IN (SELECT a.id FROM json_to_recordset(p_log) AS a (id text, outcome text) WHERE a.outcome = 'dead');
      IF v_trimmed IS NOT NULL THEN
        -- this is rare, and a plan that was kept from small tables would scan them
        EXECUTE $sql$SELECT $1 || ARRAY(
          SELECT r.id FROM json_to_recordset($2) AS r (id text, "offset" bigint)
            WHERE (SELECT d.updated_at FROM "millrace"."deliveries" d WHERE d.webhook_id = r.id AND d."offset" = r."offset") > (
              SELECT w.disable_after - "millrace"."disable_after_lead"() + w.disable_after_ms * interval '1 millisecond'
                FROM "millrace"."webhooks" w WHERE w.id = r.id))$sql$
          INTO v_exhausted USING v_exhausted, v_trimmed;
      END IF;
    END IF;
    v_written := ARRAY(SELECT unnest(v_held.o_ids)
      INTERSECT SELECT r.id FROM unnest(ARRAY[p_rows, p_promote, p_log]) AS j (list), json_to_recordset(j.list) AS r (id text));
    v_dead := "millrace"."write_troubled_deliveries"(
      v_written, p_rows, "millrace"."units_to_promote"(p_ids, p_flags, p_versions, p_rows, p_promote), p_log, p_worker);
  END IF;
  IF v_held.o_not_healthy IS NOT NULL OR p_rows IS NOT NULL THEN
    PERFORM "millrace"."plan_tries"(v_written || v_held.o_not_healthy, p_ids, p_succeeded, p_flags, p_rows, p_log);
    PERFORM "millrace"."follow_recoveries"(v_written, p_ids, p_flags, p_versions, p_rows) WHERE p_rows IS NOT NULL;
  END IF;
  IF p_success_counts IS NOT NULL OR p_log IS NOT NULL THEN
    IF p_flags IS NOT NULL THEN
      PERFORM "millrace"."take_back_receipts"(p_ids, p_versions, p_flags, p_successes, p_log, coalesce(v_held.o_busy || v_held.o_lost, '{}'));
    END IF;
    v_delivered := p_log;
    IF clock_timestamp() > now() + interval '250 milliseconds' THEN
      SELECT * INTO p_successes, v_delivered
        FROM "millrace"."add_wait"(p_successes, p_log, (extract(epoch FROM clock_timestamp() - now()) * 1000)::bigint);
    END IF;
    PERFORM "millrace"."write_receipts"(
      p_ids, p_versions, p_success_counts, p_successes, v_delivered, coalesce(v_held.o_busy || v_held.o_lost, '{}'), p_worker);
  END IF;
  v_now := "millrace"."write_webhooks"(
    v_held.o_ids, v_held.o_not_healthy, v_held.o_states, v_held.o_failing_since, v_held.o_disable_after,
    p_ids, p_offsets, p_releases, p_renews, p_succeeded, p_versions, p_flags, v_exhausted, p_disable, p_settled, p_lease_ms);
  IF v_held.o_not_healthy IS NOT NULL THEN
    v_failing := "millrace"."report_failing"(v_held.o_not_healthy, v_counted);
    IF v_failing.o_keys IS NOT NULL THEN
      v_now.o_types := v_now.o_types || array_fill('webhook.failing'::text, ARRAY[cardinality(v_failing.o_keys)]);
      v_now.o_keys := v_now.o_keys || v_failing.o_keys;
      v_now.o_data := v_now.o_data || v_failing.o_data;
    END IF;
  END IF;
  SELECT array_agg(c.token), array_agg(c.count) INTO v_claims, v_counts
    FROM (
      SELECT l.token, count(*) FROM unnest(p_ids, p_tokens, p_releases) AS l (id, token, release)
        WHERE l.release AND l.id <> ALL (coalesce(v_held.o_busy || v_held.o_lost || v_now.o_kept, '{}'))
        GROUP BY l.token
    ) c;
  IF v_claims IS NOT NULL THEN
    PERFORM "millrace"."end_leases"(v_claims, v_counts);
  END IF;
  v_types := array_fill('webhook.exhausted'::text, ARRAY[coalesce(cardinality(v_dead.o_keys), 0)]) || v_now.o_types;
  IF cardinality(v_types) > 0 THEN
    SELECT a.o_stream_id INTO v_told FROM "millrace"."append"(
      'millrace.webhooks', v_types, v_dead.o_keys || v_now.o_keys,
      "millrace"."describe_alerts"(v_types, v_dead.o_keys || v_now.o_keys, v_dead.o_data || v_now.o_data, p_log),
      array_fill(NULL::text, ARRAY[cardinality(v_types)]), NULL, NULL) a;
    PERFORM "millrace"."wake_stream"(v_told);
    IF 'webhook.disabled' = ANY (v_now.o_types) THEN
      PERFORM "millrace"."audit_disabled"(ARRAY(
        SELECT n.id FROM unnest(v_now.o_types, v_now.o_keys) AS n (type, id) WHERE n.type = 'webhook.disabled'));
    END IF;
  END IF;
  o_news := v_now.o_news;
  o_busy := array_to_json(coalesce(v_held.o_busy, '{}'));
  o_lost := array_to_json(coalesce(v_held.o_lost, '{}'));
END
$$;
