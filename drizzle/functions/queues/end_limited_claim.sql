-- Ends a claim that has got p_missing fewer runs than it could have started. If p_has_more, and a shared limit holds them back, the
-- job waits in line, and o_until is when a process claims again without a wake. o_has_expired: it waits for a lease that has ended.
-- The caller has the locks of the limits.
CREATE OR REPLACE FUNCTION "millrace"."end_limited_claim"(
  p_queue_id integer,
  p_has_more boolean,
  p_missing integer,
  p_now timestamptz,
  OUT o_until timestamptz,
  OUT o_has_expired boolean
)
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
PLANNER (index_walk) AS $$
DECLARE
  v_kind integer;
BEGIN
  IF p_has_more THEN
    SELECT w.o_until, w.o_kind INTO o_until, v_kind FROM "millrace"."wait_for_limit"(p_queue_id, '', NULL, NULL, p_missing, p_now) w;
  END IF;
  o_has_expired := o_until <= p_now;
  IF v_kind IS NULL THEN
    PERFORM "millrace"."leave_lines"(p_queue_id, '', '{2,3}', p_now);
  ELSIF v_kind = 2 THEN
    -- a place may be freed before this commits, by somebody who doesn't see the job in line
    o_until := least(o_until, p_now + interval '1 second');
  ELSIF v_kind = 3 THEN
    -- until several can start, not just the next one
    o_until := greatest(o_until, p_now + interval '20 ms');
  END IF;
END
$$;
