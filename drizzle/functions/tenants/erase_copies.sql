-- One step of sweep_erased for single events: it deletes up to p_rows of the runs that they have led to. When none is left, it
-- starts to erase the alerts that quote them. o_rows is 0 if it got no further. The caller has locked their rows in `erased_events`.
CREATE OR REPLACE FUNCTION "millrace"."erase_copies"(p_stream_id integer, p_offsets bigint[], p_rows integer, OUT o_rows integer, OUT o_done boolean)
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
PLANNER (no_jit) SET enable_seqscan = off SET plan_cache_mode = force_custom_plan AS $$
DECLARE
  v_stream CONSTANT text := (SELECT s.name FROM "millrace"."streams" s WHERE s.id = p_stream_id);
  v_own CONSTANT integer := (SELECT s.id FROM "millrace"."streams" s WHERE s.name = 'millrace.webhooks');
  v_ids bigint[];
  v_alerts bigint[];
  v_horizon bigint;
  v_after bigint;
  v_page record;
BEGIN
  o_done := false;
  v_ids := ARRAY(SELECT e.run_id FROM "millrace"."run_events" e WHERE e.stream_id = p_stream_id AND e."offset" = ANY (p_offsets) LIMIT p_rows);
  IF v_ids <> '{}' THEN
    PERFORM "millrace"."cancel_runs"(v_ids, NULL, true);
    -- in the same transaction, so that no hook gets the data
    PERFORM "millrace"."cancel_runs"(ARRAY(SELECT "millrace"."end_hooks_of"(("millrace"."run_tree"(v_ids, true)).o_ids)), NULL, true, false);
    -- those of a run that has succeeded would go on
    UPDATE "millrace"."fan_outs" f SET is_open = false WHERE f.id = ANY (ARRAY(
      SELECT o.id FROM "millrace"."fan_outs" o WHERE o.run_id = ANY (v_ids) AND o.is_open FOR UPDATE SKIP LOCKED));
    -- this leaves their called runs and hooks to the next step: see pass_on_events
    o_rows := "millrace"."forget_runs"(v_ids);
    -- an operator may have deleted a message by hand
    DELETE FROM "millrace"."run_events" e WHERE e.run_id = ANY (v_ids)
      AND NOT EXISTS (SELECT FROM "millrace"."messages" m WHERE m.id = e.run_id OFFSET 0)
      AND NOT EXISTS (SELECT FROM "millrace"."runs" r WHERE r.id = e.run_id OFFSET 0);
    RETURN;
  END IF;

  v_ids := ARRAY(SELECT unnest(f.run_ids) FROM "millrace"."failed_events" f WHERE f.stream_id = p_stream_id AND f."offset" = ANY (p_offsets));
  IF v_ids <> '{}' THEN
    v_alerts := ARRAY(
      SELECT a."offset" FROM "millrace"."events" a
        WHERE a.stream_id = (SELECT s.id FROM "millrace"."streams" s WHERE s.name = 'millrace.jobs')
          AND a."offset" > (SELECT min(o) FROM unnest(p_offsets) AS o)
          AND CASE WHEN a.type = 'job.failed' THEN (a.data ->> 'run')::bigint = ANY (v_ids) END);
    PERFORM "millrace"."begin_event_erasure"('millrace.jobs', v_alerts) WHERE v_alerts <> '{}';
  END IF;

  SELECT min(e.notices_through) INTO v_after FROM "millrace"."erased_events" e WHERE e.stream_id = p_stream_id AND e."offset" = ANY (p_offsets);
  SELECT h.o_horizon INTO v_horizon FROM "millrace"."horizon"(v_own) h;
  SELECT max(n."offset") AS "offset", count(*) AS rows, array_agg(n."offset") FILTER (
      WHERE n.type = 'webhook.exhausted' AND n.data ->> 'stream' = v_stream AND (n.data ->> 'offset')::bigint = ANY (p_offsets)
    ) AS offsets INTO v_page
    FROM (
      SELECT e."offset", e.type, e.data FROM "millrace"."events" e
        WHERE e.stream_id = v_own AND e."offset" > v_after AND e."offset" <= v_horizon AND v_own <> p_stream_id
        ORDER BY e."offset" LIMIT 10 * p_rows) n;
  PERFORM "millrace"."begin_event_erasure"('millrace.webhooks', v_page.offsets) WHERE v_page.offsets IS NOT NULL;
  UPDATE "millrace"."erased_events" e SET notices_through = v_page."offset"
    WHERE e.stream_id = p_stream_id AND e."offset" = ANY (p_offsets) AND e.notices_through < v_page."offset";
  o_rows := (v_page.rows >= 10 * p_rows)::integer;
  o_done := "millrace"."unblock_consumers"() AND o_rows = 0;
  DELETE FROM "millrace"."skipped_events" k WHERE k.stream_id = p_stream_id AND k."offset" = ANY (p_offsets);
END
$$;
