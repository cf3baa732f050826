-- Gives a job the positions that its other names have reached (J13), right before declare_job. It writes them as triggers that
-- were retired just now, so the job continues there like any that returns.
--
-- In each stream, the position is that of the active trigger, or else of the one that was retired last. That trigger ends here,
-- under its lock, unless a current deployment declares it. So no event gets a run under both names.
--
-- Cancelling triggers go back to the earlier position, and both stay: to cancel twice does no harm (J7).
CREATE OR REPLACE FUNCTION "millrace"."take_over_triggers"(p_job jsonb, p_others text[]) RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  v_id integer := "millrace"."ensure_queue"(p_job ->> 'name');
  v_ids integer[] := v_id || ARRAY(SELECT q.id FROM "millrace"."queues" q WHERE q.name = ANY (p_others));
  v_now timestamptz := clock_timestamp();
  v_on record;
  v_from record;
  v_kept text[];
  v_has_taken boolean := false;
BEGIN
  -- in the order of route_chosen
  PERFORM FROM "millrace"."job_triggers" t WHERE t.queue_id = ANY (v_ids) ORDER BY t.stream_id, t.queue_id, t.cancels FOR UPDATE;
  DELETE FROM "millrace"."job_triggers" t WHERE t.queue_id = ANY (v_ids) AND t.retired_at <= v_now - interval '24 hours';
  FOR v_on IN
    SELECT s.id, s.name, k.cancels FROM (VALUES ('on', false), ('cancelOn', true)) k (field, cancels)
      CROSS JOIN jsonb_array_elements(p_job -> k.field) o JOIN "millrace"."streams" s ON s.name = o ->> 'stream' ORDER BY k.cancels
  LOOP
    v_kept := ARRAY(SELECT j ->> 'name' FROM "millrace"."current_jobs"(p_others) j
      WHERE j -> 'on' @> jsonb_build_array(jsonb_build_object('stream', v_on.name)));
    -- an early run keeps its name if that still has code to choose its options
    PERFORM "millrace"."release_early_runs"(t, ARRAY(
        SELECT m.id FROM jsonb_each_text(t.early_runs) e JOIN "millrace"."messages" m ON m.id = e.value::bigint
          WHERE m.headers ->> 'millrace-undecided' = 'early'
            AND NOT EXISTS (SELECT FROM "millrace"."current_jobs"(ARRAY[q.name]) j WHERE j ? 'routing')))
      FROM "millrace"."job_triggers" t JOIN "millrace"."queues" q ON q.id = t.queue_id
      WHERE NOT v_on.cancels AND t.stream_id = v_on.id AND t.early_runs IS NOT NULL AND q.name = ANY (p_others) AND q.name <> ALL (v_kept);
    SELECT * INTO v_from FROM "millrace"."job_triggers" t
      WHERE t.stream_id = v_on.id AND t.cancels = v_on.cancels AND t.queue_id = ANY (v_ids)
        AND NOT (v_on.cancels AND v_has_taken AND t.queue_id = v_id)
      ORDER BY t.retired_at DESC NULLS FIRST, t.queue_id <> v_id LIMIT 1;
    IF v_from.queue_id <> v_id THEN
      v_has_taken := v_has_taken OR NOT v_on.cancels;
      INSERT INTO "millrace"."job_triggers" AS t (stream_id, queue_id, cancels, "offset", routed_ahead, seen_through, retired_at)
        VALUES (v_on.id, v_id, v_on.cancels, v_from."offset", v_from.routed_ahead, v_from.seen_through, v_now)
        ON CONFLICT (stream_id, queue_id, cancels) DO UPDATE
          SET "offset" = least(excluded."offset", CASE WHEN t.cancels THEN t."offset" END), routed_ahead = excluded.routed_ahead,
              seen_through = excluded.seen_through, retired_at = v_now;
      INSERT INTO "millrace"."cancellations" AS c (tenant, key, queue_id, "offset", type)
        SELECT o.tenant, o.key, v_id, o."offset", o.type FROM "millrace"."cancellations" o
          WHERE v_on.cancels AND o.queue_id = v_from.queue_id
        ON CONFLICT (tenant, key, queue_id) DO UPDATE SET "offset" = excluded."offset", type = excluded.type
          WHERE c."offset" < excluded."offset";
    END IF;
    CONTINUE WHEN v_on.cancels;
    -- within an app, src/work/jobs/replaces.ts has left that `on` out
    PERFORM "millrace"."assert_argument"(NOT coalesce(p_job ->> 'replaces' = ANY (v_kept), false), format(
      'the job "%s" cannot replace "%s", which another app still runs on the stream "%s": remove its `on` there first',
      p_job ->> 'name', p_job ->> 'replaces', v_on.name));
    UPDATE "millrace"."job_triggers" t SET retired_at = v_now FROM "millrace"."queues" q
      WHERE q.id = t.queue_id AND q.name = ANY (p_others) AND q.name <> ALL (v_kept)
        AND t.stream_id = v_on.id AND NOT t.cancels AND t.retired_at IS NULL;
  END LOOP;
END
$$;
