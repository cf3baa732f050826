-- Creates early runs, for a call whose code may be outdated (J5, R26). They have the caller's options, but don't start. Their
-- events still wait for a process that runs the job, and settle_early_runs then gives them its options.
--
-- So nothing here may be final: no trigger moves, and no other run is replaced or cancelled. A run that would do that is sent
-- without its dedupe key, and locate_run prefers it. `early_runs` of the trigger gets the id of each event's run, or of the early
-- run that it is a duplicate of, or else null.
--
-- It only cancels early runs. It may hold others by then, so it doesn't wait, and leaves a busy one to settle_early_runs.
--
-- @param p_choices in order: see `EarlyChoice` in src/work/jobs/early-runs.ts
CREATE OR REPLACE FUNCTION "millrace"."start_early"(p_job text, p_routing text, p_choices jsonb) RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
PLANNER (cached_plan, index_scans) AS $$
DECLARE
  v_queue_id integer := (SELECT q.id FROM "millrace"."queues" q WHERE q.name = p_job);
  v_trigger "millrace"."job_triggers";
  v_event record;
  v_latest record;
  v_takes_over boolean;
  v_id bigint;
  v_unsent jsonb[];
  v_offsets bigint[];
  v_ids bigint[];
  v_early jsonb;
BEGIN
  -- in the order of route_chosen
  PERFORM FROM "millrace"."job_triggers" t WHERE t.queue_id = v_queue_id ORDER BY t.stream_id, t.cancels FOR UPDATE;
  FOR v_trigger IN
    SELECT * FROM "millrace"."job_triggers" t WHERE t.queue_id = v_queue_id AND t.routing = p_routing AND t.retired_at IS NULL AND NOT t.cancels
  LOOP
    v_early := coalesce(v_trigger.early_runs || '{}', '{}');
    v_trigger.early_runs := NULL;
    v_trigger.reserved_ids := "millrace"."reserve_run_ids"(v_trigger, (
      SELECT max(c."offset") FROM jsonb_to_recordset(p_choices) AS c ("streamId" integer, "offset" bigint) WHERE c."streamId" = v_trigger.stream_id));
    v_unsent := '{}';
    v_offsets := '{}';
    v_ids := '{}';
    FOR v_event IN
      SELECT c.choice, e.tenant, r.*, r."dedupeMode" IN ('replace', 'debounce') AS replaces,
          r."dedupeKey" IS NOT NULL AND r."offset" < max(r."offset") OVER (PARTITION BY e.tenant, r."dedupeKey", r."dedupeMode") AS is_followed
        FROM jsonb_array_elements(p_choices) AS c (choice) CROSS JOIN jsonb_to_record(c.choice)
          AS r ("streamId" integer, "offset" bigint, "dedupeKey" text, "dedupeMode" text, "cancelledAt" bigint)
          LEFT JOIN LATERAL (
            SELECT e.tenant FROM "millrace"."events" e WHERE e.stream_id = v_trigger.stream_id AND e."offset" = r."offset" OFFSET 0) e ON true
        WHERE r."streamId" = v_trigger.stream_id AND r."offset" > v_trigger."offset" AND NOT v_early ? r."offset"::text
        ORDER BY r."offset"
    LOOP
      SELECT r.id, coalesce(n."offset", 0) AS "offset", m.headers ->> 'millrace-undecided' = 'early' AS is_early INTO v_latest
        FROM "millrace"."latest_run"(v_queue_id, v_event."dedupeKey", v_event.tenant) AS r (id)
        LEFT JOIN "millrace"."run_events" n ON n.run_id = r.id LEFT JOIN "millrace"."messages" m ON m.id = r.id
        WHERE r.id IS NOT NULL;
      v_takes_over := v_event.replaces OR v_event."dedupeMode" <> 'window' AND v_latest."offset" < v_event."cancelledAt";
      v_id := NULL;
      IF v_event.replaces AND (v_event.is_followed OR v_latest."offset" > v_event."offset") THEN
        NULL;
      ELSIF v_latest.is_early AND NOT coalesce(v_takes_over, false) THEN
        v_id := v_latest.id;
      ELSE
        -- Its event is routed like any other, in case this one turns out not to replace it. So leave it to a worker that is
        -- there: that may be routing its event alone, which would get a second run.
        IF v_latest.is_early AND v_event.replaces AND v_early ? v_latest."offset"::text AND NOT EXISTS (
          SELECT FROM "millrace"."present_workers"() p JOIN "millrace"."workers" w ON w.name = p.o_name
            WHERE p.o_state IS NOT NULL AND p_job = ANY (w.jobs)
        ) THEN
          v_early := CASE WHEN "millrace"."cancel_replaced"(p_job, ARRAY[v_latest.id], false) = '{}' THEN v_early
            ELSE v_early || jsonb_build_object(v_latest."offset", NULL) END;
        END IF;
        v_unsent := v_unsent || ('{"early":true}' || CASE
          WHEN v_takes_over THEN v_event.choice - '{dedupeKey,dedupeMode,dedupeWindowMs}'::text[] ELSE v_event.choice END);
        -- the others are sent together, which is much faster
        IF v_takes_over OR v_event.is_followed THEN
          PERFORM "millrace"."start_chosen_runs"(v_trigger, to_jsonb(v_unsent));
          v_unsent := '{}';
          INSERT INTO "millrace"."runs" (id, queue_id, dedupe_key)
            SELECT m.id, v_queue_id, v_event."dedupeKey" FROM "millrace"."run_events" n JOIN "millrace"."messages" m ON m.id = n.run_id
              WHERE v_takes_over AND n.stream_id = v_trigger.stream_id AND n."offset" = v_event."offset" AND m.queue_id + 0 = v_queue_id
            ON CONFLICT (id) DO UPDATE SET dedupe_key = excluded.dedupe_key;
        END IF;
      END IF;
      v_offsets := v_offsets || v_event."offset";
      v_ids := v_ids || v_id;
    END LOOP;
    PERFORM "millrace"."start_chosen_runs"(v_trigger, to_jsonb(v_unsent));
    UPDATE "millrace"."job_triggers" t
      SET early_runs = v_early || (
        SELECT jsonb_object_agg(u.place, coalesce(u.id, (
            SELECT max(m.id) FROM "millrace"."run_events" n JOIN "millrace"."messages" m ON m.id = n.run_id
              WHERE n.stream_id = v_trigger.stream_id AND n."offset" = u.place AND m.queue_id + 0 = v_queue_id)))
          FROM unnest(v_offsets, v_ids) AS u (place, id))
      WHERE (t.stream_id, t.queue_id, t.cancels) = (v_trigger.stream_id, v_queue_id, false) AND v_offsets <> '{}';
  END LOOP;
END
$$;
