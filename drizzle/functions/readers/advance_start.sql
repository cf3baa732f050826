-- Moves a stream's `starts_after` past the events that were deleted at its start. Their index entries stay until a vacuum, and every
-- search from offset 0 would read them.
--
-- No event may appear at or below that offset later. So the order matters: the horizon stays
-- below open publishes, and only then does a new snapshot look for the first event. If that isn't possible, the next deletion catches up.
CREATE OR REPLACE FUNCTION "millrace"."advance_start"(p_stream_id integer) RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
PLANNER (index_walk) AS $$
DECLARE
  v_start bigint;
BEGIN
  SELECT s.deleted_through INTO v_start FROM "millrace"."streams" s
    WHERE s.id = p_stream_id AND current_setting('transaction_isolation') IN ('read committed', 'read uncommitted')
    FOR NO KEY UPDATE SKIP LOCKED;
  IF FOUND THEN
    v_start := least(v_start, ("millrace"."horizon"(p_stream_id)).o_horizon);
    v_start := least(v_start, "millrace"."next_event"(p_stream_id, 0) - 1);
    UPDATE "millrace"."streams" s SET starts_after = v_start WHERE s.id = p_stream_id AND s.starts_after < v_start;
  END IF;
END
$$;
