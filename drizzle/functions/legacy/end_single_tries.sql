-- For calls of `flush_outcomes` that began before 0.9.0 replaced it. Bit 16 is `failed`.
CREATE OR REPLACE FUNCTION "millrace"."end_single_tries"(
  p_held_ids text[], p_ids text[], p_rows json, INOUT p_flags integer[], INOUT p_disable json, INOUT p_log json, OUT o_counted json)
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  v_named record := "millrace"."named_flags"(p_ids, p_flags);
BEGIN
  SELECT * INTO v_named.o_flags, p_disable, p_log, o_counted FROM "millrace"."end_single_tries_2"(p_held_ids, p_rows, v_named.o_flags, p_disable, p_log);
  p_flags := ARRAY(SELECT CASE WHEN v_named.o_flags -> l.id ? 'failed' THEN l.bits ELSE l.bits & ~16 END FROM unnest(p_ids, p_flags) AS l (id, bits));
END
$$;
