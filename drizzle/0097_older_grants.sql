-- Compatible with processes that know 0080_log_answers.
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
  -- the grants of 0.8.0 lack this
  IF NOT FOUND OR NOT has_table_privilege('"millrace"."saved_deliveries"', 'SELECT') THEN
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
-- From drizzle/functions/readers/continue_scans.sql
-- Takes one step of each scan that is due, and that no other call is at. A scan that has finished starts again after 20 hours, so
-- that every run of a daily cron has one. Those of old rows only run once. o_removed counts dead letters.
CREATE OR REPLACE FUNCTION "millrace"."continue_scans"(p_limit integer, OUT o_removed integer, OUT o_more boolean)
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off AS $$
DECLARE
  -- the grants of 0.8.0 lack this, and such a role then keeps saved deliveries and `failed_events`
  v_sees_saved CONSTANT boolean := has_table_privilege('"millrace"."saved_deliveries"', 'SELECT');
  v_scan record;
  v_position text[];
BEGIN
  o_removed := 0;
  o_more := false;
  FOR v_scan IN SELECT s.name, s.position FROM "millrace"."scans" s WHERE s.due_at <= now() ORDER BY s.name FOR UPDATE SKIP LOCKED LOOP
    -- the scan of deliveries begins with the saved ones
    IF (SELECT "millrace"."forget_resends"(p_limit) >= p_limit WHERE v_sees_saved AND v_scan.name = 'deliveries' AND v_scan.position[1] IS NULL) THEN
      v_position := '{}';
    ELSIF v_scan.name = 'deliveries' THEN
      SELECT t.o_position, t.o_removed INTO v_position, o_removed FROM "millrace"."tidy_deliveries"(v_scan.position, p_limit) t;
    ELSIF v_scan.name = 'failed events' THEN
      v_position := CASE WHEN NOT v_sees_saved THEN NULL WHEN "millrace"."forget_failed_events"(p_limit) THEN '{}'::text[] END;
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
  SELECT w.stream_id, w."offset", w.settled::jsonb AS settled, w.resend INTO v_webhook FROM "millrace"."webhooks" w WHERE w.id = p_id FOR UPDATE;
  IF "millrace"."resend_of"(p_id, 1) IS NULL THEN
    RETURN false;
  END IF;
  SELECT * INTO v_resend FROM jsonb_to_record(v_webhook.resend) AS r (after bigint, origin bigint, settled jsonb, spans jsonb);
  DELETE FROM "millrace"."saved_deliveries" s
    WHERE s.webhook_id = p_id AND CASE WHEN "millrace"."is_past"(s."offset", v_webhook."offset", v_webhook.settled)
      THEN EXISTS (SELECT FROM "millrace"."sent_events"(p_id, s."offset" - 1, s."offset"))
        -- a deleted event without a row was sent, or counts as missed (U3)
        OR coalesce((SELECT true FROM "millrace"."events" e WHERE e.stream_id = v_webhook.stream_id AND e."offset" = s."offset"),
          (SELECT true FROM "millrace"."deliveries" d WHERE d.webhook_id = p_id AND d."offset" = s."offset")) IS NULL END;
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
  -- the grants of 0.8.0 lack this
  IF NOT FOUND OR NOT has_table_privilege('"millrace"."saved_deliveries"', 'INSERT') THEN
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
