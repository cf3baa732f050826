-- Releases the runs of a job that were locked when release_waiter tried to. Returns whether some still are. The caller has the locks
-- of the job's shared limits, so no other claim deletes these rows.
CREATE OR REPLACE FUNCTION "millrace"."release_missed"(p_queue_id integer) RETURNS boolean
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
PLANNER (index_walk) AS $$
DECLARE
  v_ids bigint[];
BEGIN
  WITH gone AS (DELETE FROM "millrace"."missed_releases" r WHERE r.queue_id = p_queue_id RETURNING r.run_id)
  SELECT array_agg(DISTINCT g.run_id) INTO v_ids FROM gone g;
  RETURN (SELECT bool_or(NOT "millrace"."release_waiter"(u.id, NULL)) FROM unnest(v_ids) AS u (id)) IS TRUE;
END
$$;
