-- Deletes the ids that reserve_run_ids has drawn for the events that a trigger has passed. The caller has locked the trigger.
CREATE OR REPLACE FUNCTION "millrace"."forget_reserved_ids"(p_stream_id integer, p_queue_id integer) RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
PLANNER (cached_plan, index_scans) AS $$
BEGIN
  UPDATE "millrace"."job_triggers" t
    SET reserved_ids = (SELECT jsonb_object_agg(e.key, e.value) FROM jsonb_each(t.reserved_ids) e WHERE e.key::bigint > t."offset")
    WHERE (t.stream_id, t.queue_id, t.cancels) = (p_stream_id, p_queue_id, false);
END
$$;
