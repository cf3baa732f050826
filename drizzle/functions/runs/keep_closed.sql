-- For runs that are about to be removed: stores what closed_by can only see while they exist. So the runs that they have
-- called, and their tenants' earlier runs with their dedupe keys, stay closed (R25).
CREATE OR REPLACE FUNCTION "millrace"."keep_closed"(p_ids bigint[]) RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
PLANNER (index_walk) AS $$
BEGIN
  IF (SELECT o.run_id FROM "millrace"."resumptions" o ORDER BY o.run_id DESC LIMIT 1) IS NULL THEN
    RETURN;
  END IF;
  PERFORM "millrace"."close_runs"(ARRAY(SELECT "millrace"."called_runs"(ARRAY(
    SELECT r.id FROM "millrace"."runs" r WHERE r.id = ANY (p_ids) AND r.state || '' <> 'succeeded'), true)), 'caller');
  PERFORM "millrace"."close_runs"(ARRAY(
    SELECT o.run_id FROM (SELECT r.id, r.queue_id, r.tenant, r.dedupe_key FROM "millrace"."runs" r WHERE r.id = ANY (p_ids) OFFSET 0) r
      CROSS JOIN LATERAL (
        SELECT o.run_id FROM "millrace"."resumptions" o
          WHERE o.dedupe_key BETWEEN r.dedupe_key AND r.dedupe_key AND o.queue_id = r.queue_id AND o.closed_by IS NULL
            AND coalesce(o.tenant, '') = coalesce(r.tenant, '')
          ORDER BY o.dedupe_key OFFSET 0) o
      WHERE o.run_id < r.id), 'dedupeKey');
END
$$;
