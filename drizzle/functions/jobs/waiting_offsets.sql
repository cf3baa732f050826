-- Like wanted_offsets, but without the events that start_early has had.
--
-- @param p_with_own false: also without those of the caller's transaction, which nobody can route before it commits
CREATE OR REPLACE FUNCTION "millrace"."waiting_offsets"(
  p_trigger "millrace"."job_triggers",
  p_after bigint,
  p_through bigint,
  p_limit integer,
  p_with_own boolean
) RETURNS bigint[]
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp
PLANNER (index_walk) AS $$
DECLARE
  -- a copy, or each use would decompress it
  v_early CONSTANT jsonb := coalesce(p_trigger.early_runs || '{}', '{}');
  v_may_be_own CONSTANT boolean := NOT p_with_own AND pg_current_xact_id_if_assigned() IS NOT NULL;
  v_size integer := p_limit;
  v_wanted bigint[];
  v_found bigint[] := '{}';
BEGIN
  LOOP
    v_wanted := "millrace"."wanted_offsets"(p_trigger, p_after, p_through, v_size);
    v_found := v_found || ARRAY(
      SELECT u."offset" FROM unnest(v_wanted) AS u ("offset")
        WHERE CASE WHEN v_early ? u."offset"::text THEN false WHEN v_may_be_own THEN NOT "millrace"."is_own_row"((
          SELECT e.xmin FROM "millrace"."events" e WHERE e.stream_id = p_trigger.stream_id AND e."offset" = u."offset")) ELSE true END
        LIMIT p_limit - cardinality(v_found));
    IF cardinality(v_wanted) < v_size OR cardinality(v_found) = p_limit THEN
      RETURN v_found;
    END IF;
    p_after := v_wanted[v_size];
    v_size := 1000;
  END LOOP;
END
$$;
