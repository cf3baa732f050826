-- Deletes a stream's events up to an offset, the lowest first and at most p_limit, whether they were read or not. Rows that another
-- call is deleting are skipped. It runs with its owner's privileges, like append, because events can only be deleted by such
-- functions.
CREATE OR REPLACE FUNCTION "millrace"."trim_stream"(p_stream text, p_through bigint, p_limit integer) RETURNS bigint
LANGUAGE plpgsql VOLATILE SECURITY DEFINER SET search_path = pg_catalog, pg_temp
PLANNER (cached_plan, index_scans, index_order) AS $$
DECLARE
  v_stream_id integer;
  v_start bigint;
  v_page record;
BEGIN
  PERFORM "millrace"."assert_caller"('"millrace"."trim_stream"');
  -- a rebuild comes before this transaction or after it (C4)
  PERFORM pg_advisory_xact_lock_shared("millrace"."key_lock"(0, E'\ntrim ' || p_stream));
  SELECT s.id, s.starts_after INTO v_stream_id, v_start FROM "millrace"."streams" s WHERE s.name = p_stream;
  SELECT array_agg(e."offset") AS offsets, array_agg(e.tenant) AS tenants INTO v_page FROM (
    SELECT e."offset", e.tenant FROM "millrace"."events" e
      WHERE e.stream_id = v_stream_id AND e."offset" > v_start AND e."offset" <= p_through
      ORDER BY e."offset" LIMIT p_limit
      FOR UPDATE SKIP LOCKED) e;
  RETURN "millrace"."delete_events"(v_stream_id, v_page.offsets, v_page.tenants);
END
$$;

REVOKE ALL ON FUNCTION "millrace"."trim_stream"(text, bigint, integer) FROM PUBLIC;
