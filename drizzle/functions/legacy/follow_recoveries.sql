-- For calls of `flush_outcomes` that began before 0.9.0 replaced it.
CREATE OR REPLACE FUNCTION "millrace"."follow_recoveries"(p_held_ids text[], p_ids text[], p_flags integer[], p_versions bigint[], p_rows json)
RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  v_named record := "millrace"."named_flags"(p_ids, p_flags);
BEGIN
  PERFORM "millrace"."follow_recoveries_2"(p_held_ids, p_ids, v_named.o_flags, p_versions, p_rows);
END
$$;
