-- Says what keeps a run that has failed or was cancelled from going on by itself (R25); null: nothing does. Whatever closes a
-- caller also closes the runs below it. `CallerObstacle` in src/base/api/job.ts explains the values.
CREATE OR REPLACE FUNCTION "millrace"."closed_by"(p_id bigint) RETURNS text
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp
PLANNER (index_walk) AS $$
DECLARE
  v_id bigint := p_id;
  v_reason text;
BEGIN
  WHILE v_id IS NOT NULL LOOP
    SELECT CASE
        WHEN r.state = 'cancelled' OR (SELECT d.id FROM "millrace"."dead_letters" d WHERE d.id = v_id) IS NULL THEN 'cancellation'
        WHEN o.run_id IS NULL THEN 'upgrade'
        WHEN o.closed_by IS NOT NULL THEN o.closed_by
        -- the job may have got the option since
        WHEN (SELECT j.declaration -> 'atMostOnce' FROM "millrace"."jobs" j WHERE j.queue_id = r.queue_id) IS NOT NULL THEN 'atMostOnce'
        WHEN o.until <= clock_timestamp() THEN 'deadline'
        WHEN r.dedupe_key IS NOT NULL AND "millrace"."latest_run"(r.queue_id, r.dedupe_key, r.tenant) > v_id THEN 'dedupeKey'
      END INTO v_reason
      FROM "millrace"."runs" r LEFT JOIN LATERAL (SELECT * FROM "millrace"."resumptions" o WHERE o.run_id = v_id OFFSET 0) o ON true
      WHERE r.id = v_id AND r.state || '' IN ('failed', 'cancelled');
    IF v_reason IS NOT NULL THEN
      RETURN CASE WHEN v_id = p_id THEN v_reason ELSE 'caller' END;
    END IF;
    v_id := "millrace"."caller_of"(v_id);
  END LOOP;
  RETURN NULL;
END
$$;
