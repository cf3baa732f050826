-- For calls of `flush_outcomes` that began before 0.9.0 replaced it.
CREATE OR REPLACE FUNCTION "millrace"."units_to_promote"(p_ids text[], p_flags integer[], p_versions bigint[], p_rows json, p_promote json)
RETURNS json
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  v_named record := "millrace"."named_flags"(p_ids, p_flags);
BEGIN
  RETURN "millrace"."units_to_promote_2"(p_ids, v_named.o_flags, p_versions, p_rows, p_promote);
END
$$;
