-- The step of write_outcomes that adds to each alert what a mail about the endpoint needs. The arrays are parallel, and so is the
-- result. The webhooks p_ids are locked, and already written. p_log is that of write_outcomes.
--
-- The stored `url` is the one that the webhook shows: it has no credentials, and for Slack and Discord only the origin (W12).
CREATE OR REPLACE FUNCTION "millrace"."describe_alerts"(p_types text[], p_ids text[], p_data text[], p_log json) RETURNS text[]
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
PLANNER (cached_plan, index_scans) AS $$
DECLARE
  v_iso CONSTANT text := 'YYYY-MM-DD"T"HH24:MI:SS.MS"Z"';
  -- the last failure of each webhook
  v_failures jsonb;
BEGIN
  IF 'webhook.disabled' = ANY (p_types) THEN
    -- requests that were open beside the one that has disabled the webhook can end later
    SELECT jsonb_object_agg(a.entry ->> 'id', a.entry ORDER BY a.entry ->> 'outcome' = 'disabled', a.place) INTO v_failures
      FROM json_array_elements(p_log) WITH ORDINALITY AS a (entry, place) WHERE a.entry ->> 'outcome' <> 'delivered';
  END IF;
  RETURN ARRAY(
    SELECT (a.data::jsonb || jsonb_build_object('url', w.url, 'description', w.description) || CASE a.type
          -- a 410 disables a webhook that hasn't failed before
          WHEN 'webhook.disabled' THEN jsonb_build_object('failingSince', coalesce(w.since, to_char(clock_timestamp() AT TIME ZONE 'UTC', v_iso)),
            'status', v_failures -> a.id -> 'status', 'error', v_failures -> a.id -> 'error')
          WHEN 'webhook.exhausted' THEN jsonb_build_object('failingSince', w.since)
          ELSE '{}' END)::text
      FROM unnest(p_types, p_ids, p_data) WITH ORDINALITY AS a (type, id, data, place)
      LEFT JOIN LATERAL (
        SELECT w.url, w.description, to_char(w.failing_since AT TIME ZONE 'UTC', v_iso) AS since
          FROM "millrace"."webhooks" w WHERE w.id = a.id OFFSET 0) w ON true
      ORDER BY a.place);
END
$$;
