-- For calls of `flush_outcomes` that began before 0.9.0 replaced it.
CREATE OR REPLACE FUNCTION "millrace"."plan_tries"(p_held_ids text[], p_ids text[], p_flags integer[], p_rows json, p_log json)
RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  v_named record := "millrace"."named_flags"(p_ids, p_flags);
BEGIN
  PERFORM "millrace"."plan_tries_2"(p_held_ids, p_ids, v_named.o_succeeded, v_named.o_flags, p_rows, p_log);
END
$$;
