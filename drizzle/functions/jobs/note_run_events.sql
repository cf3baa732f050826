-- Stores which event has started each run. A run whose data is a stand-in reads its event's through this: see data_of. The
-- others get a placeholder, so that keep_event_data copies nothing. The arrays are parallel; a null id is skipped. The caller has sent
-- the runs in this transaction, with their trigger locked, which keep_event_data waits for.
CREATE OR REPLACE FUNCTION "millrace"."note_run_events"(p_stream_id integer, p_ids bigint[], p_offsets bigint[], p_data text[])
RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
PLANNER (cached_plan) AS $$
BEGIN
  INSERT INTO "millrace"."run_events" (run_id, stream_id, "offset", data)
    SELECT u.id, p_stream_id, u."offset", CASE WHEN NOT starts_with(u.data, '"Stored with its event: ') THEN 'null'::json END
      FROM unnest(p_ids, p_offsets, p_data) AS u (id, "offset", data) WHERE u.id IS NOT NULL;
END
$$;
