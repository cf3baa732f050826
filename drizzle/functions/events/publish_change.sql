-- Publishes the change of a row, and returns whether there was one. See describe_change for the arguments.
--
-- record_change calls it. So do old trigger functions in users' schemas, until renew_watches can rewrite them.
CREATE OR REPLACE FUNCTION "millrace"."publish_change"(
  p_stream text,
  p_name text,
  p_columns text[],
  p_listed integer,
  p_keyed integer,
  p_old text[],
  p_new text[]
) RETURNS boolean
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  v_event record;
BEGIN
  -- a column that can't be read may have changed
  IF p_old = p_new AND array_position(p_new, NULL) IS NULL THEN
    RETURN false;
  END IF;
  -- With another key or tenant it is another row, and its new tenant must not see the old values.
  IF p_old[p_listed + 1:] <> p_new[p_listed + 1:] THEN
    PERFORM "millrace"."publish_change"(p_stream, p_name, p_columns, p_listed, p_keyed, p_old, NULL);
    p_old := NULL;
  END IF;
  v_event := "millrace"."describe_change"(p_columns, p_listed, p_keyed, p_old, p_new);
  -- an expression, because PERFORM would start the executor
  RETURN "millrace"."wake_stream"(("millrace"."append"(p_stream,
    ARRAY[p_name || CASE WHEN p_old IS NULL THEN '.inserted' WHEN p_new IS NULL THEN '.deleted' ELSE '.updated' END],
    ARRAY[v_event.o_key], ARRAY[v_event.o_data], NULL, NULL, 'table', ARRAY[v_event.o_tenant])).o_stream_id) IS NOT NULL;
END
$$;
