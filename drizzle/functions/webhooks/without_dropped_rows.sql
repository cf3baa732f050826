-- Returns p_rows without the deliveries that were deleted after the claim, as the stop of a resend does (W23): the webhook is past their
-- events, and they have no row. A worker that doesn't know that yet would bring them back, and a delivered event would fail again.
-- The webhooks are locked. The arguments are those of write_outcomes.
CREATE OR REPLACE FUNCTION "millrace"."without_dropped_rows"(p_ids text[], p_flags jsonb, p_versions bigint[], p_rows json)
RETURNS json
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp
PLANNER (cached_plan, index_scans) AS $$
DECLARE
  -- the offsets of the webhooks that were changed, by id
  v_changed CONSTANT jsonb := (
    SELECT jsonb_object_agg(l.id, w."offset") FROM unnest(p_ids, p_versions) AS l (id, version)
      CROSS JOIN LATERAL (SELECT w."offset", w.lease_version FROM "millrace"."webhooks" w WHERE w.id = l.id OFFSET 0) w
      WHERE p_flags -> l.id ? 'troubled' AND l.version <> w.lease_version);
BEGIN
  IF v_changed IS NULL THEN
    RETURN p_rows;
  END IF;
  RETURN (
    SELECT coalesce(json_agg(j.row), '[]') FROM json_array_elements(p_rows) AS j (row)
      CROSS JOIN LATERAL json_to_record(j.row) AS r (id text, "offset" bigint)
      WHERE (r."offset" <= (v_changed -> r.id)::bigint) IS NOT TRUE
        OR (SELECT true FROM "millrace"."deliveries" d WHERE d.webhook_id = r.id AND d."offset" = r."offset"));
END
$$;
