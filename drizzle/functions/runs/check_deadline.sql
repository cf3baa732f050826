-- For the worker of a run whose time seems to be up: cancels it, if the database's clock agrees (R16). Returns the milliseconds
-- that are left; 0: the run has ended; null: it has no deadline. It is a statement of its own, so it may wait.
CREATE OR REPLACE FUNCTION "millrace"."check_deadline"(p_id bigint) RETURNS bigint
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
PLANNER (index_walk) AS $$
DECLARE
  v_finish_by timestamptz;
BEGIN
  PERFORM "millrace"."cancel_late"(ARRAY[p_id], true);
  SELECT m.finish_by INTO v_finish_by FROM "millrace"."messages" m WHERE m.id = p_id;
  RETURN CASE WHEN NOT FOUND THEN 0
    WHEN v_finish_by IS NOT NULL THEN greatest(1, ceil(extract(epoch FROM v_finish_by - clock_timestamp()) * 1000)) END;
END
$$;
