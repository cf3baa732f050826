-- Returns p_promote for write_troubled_deliveries, with all units in p_rows whose webhook was changed after the claim: their head may have
-- been given up (W14), and the worker doesn't know that yet. The arguments are those of write_outcomes.
CREATE OR REPLACE FUNCTION "millrace"."units_to_promote"(p_ids text[], p_flags jsonb, p_versions bigint[], p_rows json, p_promote json)
RETURNS json
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp
PLANNER (cached_plan, index_scans) AS $$
DECLARE
  v_changed CONSTANT text[] := ARRAY(
    SELECT l.id FROM unnest(p_ids, p_versions) AS l (id, version)
      WHERE p_flags -> l.id ? 'troubled' AND l.version <> (SELECT w.lease_version FROM "millrace"."webhooks" w WHERE w.id = l.id));
BEGIN
  IF v_changed = '{}' THEN
    RETURN p_promote;
  END IF;
  RETURN (
    SELECT json_agg(u) FROM (
      SELECT p.id, p.unit FROM json_to_recordset(p_promote) AS p (id text, unit text)
      UNION
      -- a recovery may have given the delivery a unit since the worker loaded it
      SELECT r.id, coalesce(r.unit, (SELECT d.unit FROM "millrace"."deliveries" d WHERE d.webhook_id = r.id AND d."offset" = r."offset"))
        FROM json_to_recordset(p_rows) AS r (id text, "offset" bigint, unit text) WHERE r.id = ANY (v_changed)) u
      WHERE u.unit IS NOT NULL);
END
$$;
