-- Checks the labels that events and messages have in common. Each may be null.
CREATE OR REPLACE FUNCTION "millrace"."assert_labels"(p_type text, p_key text, p_tenant text) RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  v_problem CONSTANT text := CASE
    WHEN NOT "millrace"."is_label"(p_type, 256) THEN 'type must be 1 to 256 characters, without control characters'
    WHEN NOT "millrace"."is_label"(p_key, 512) THEN 'key must be 1 to 512 characters, without control characters'
    WHEN NOT "millrace"."is_label"(p_tenant, 128) OR p_tenant IN ('.', '..')
    THEN 'tenant must be 1 to 128 characters, without control characters, and not "." or ".."' END;
BEGIN
  IF v_problem IS NOT NULL THEN
    PERFORM "millrace"."assert_argument"(false, v_problem);
  END IF;
END
$$;
