-- Whether the fan-outs of a run have to stop: it has failed or was cancelled, or its tenant is being erased. After its
-- success they go on, like a called run.
CREATE OR REPLACE FUNCTION "millrace"."is_abandoned"(p_id bigint) RETURNS boolean
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp
PLANNER (index_walk) AS $$
BEGIN
  RETURN NOT EXISTS (
    SELECT FROM "millrace"."runs" r WHERE r.id = p_id AND coalesce(r.state, '') NOT IN ('failed', 'cancelled')
      AND (SELECT t.erasing_since FROM "millrace"."tenants" t WHERE t.name = r.tenant) IS NULL);
END
$$;
