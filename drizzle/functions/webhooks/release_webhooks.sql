-- The usual step of write_outcomes: gives back the healthy webhooks whose events have all succeeded, with one look-up for each.
-- Returns their ids. It leaves those that are locked, changed or lost to hold_webhooks. The arguments are those of write_outcomes.
CREATE OR REPLACE FUNCTION "millrace"."release_webhooks"(p_ids text[], p_tokens uuid[], p_offsets bigint[], p_versions bigint[])
RETURNS text[]
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
PLANNER (cached_plan, index_scans, index_order, nested_loops) AS $$
DECLARE
  v_released text[];
BEGIN
  WITH released AS (
    UPDATE "millrace"."webhooks" w SET "offset" = greatest(w."offset", l."offset"), lease_token = NULL, lease_until = NULL
      FROM unnest(p_ids, p_tokens, p_offsets, p_versions) AS l (id, token, "offset", version)
      CROSS JOIN LATERAL (
        -- backwards, because the newest of the versions that an old snapshot keeps is usually the last
        SELECT h.ctid AS row FROM "millrace"."webhooks" h
          WHERE h.id BETWEEN l.id AND l.id AND h.lease_token = l.token AND h.lease_version = l.version AND "millrace"."is_active"(h)
            AND NOT h.saturated AND num_nonnulls(h.due_at, h.settled, h.failing_since, h.disable_after) = 0
          ORDER BY h.id DESC LIMIT 1 FOR UPDATE SKIP LOCKED) h
      WHERE w.ctid = h.row
      RETURNING w.id
  )
  SELECT ARRAY(SELECT r.id FROM released r) INTO v_released;
  RETURN v_released;
END
$$;
