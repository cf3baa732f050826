-- When the first retry after p_after is due, of the webhooks with one of these format keys; null: there is none.
--
-- It relies on its callers' planner settings, because setting them again would cost every event.
CREATE OR REPLACE FUNCTION "millrace"."next_retry_at"(p_formats text[], p_after timestamptz) RETURNS timestamptz
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  v_format text;
  v_at timestamptz;
BEGIN
  FOREACH v_format IN ARRAY p_formats LOOP
    v_at := least(v_at, (
      SELECT w.due_at FROM "millrace"."webhooks" w
        WHERE "millrace"."format_key"(w.stream_id, w.format) = v_format AND "millrace"."is_active"(w)
          AND w.due_at > p_after ORDER BY w.due_at LIMIT 1));
  END LOOP;
  RETURN v_at;
END
$$;
