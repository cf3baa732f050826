-- What a forwarder does for the formats that it lacks (W11): it finds their webhooks with new events as a drain does, and then
-- the apps to wake. src/runtime/node/wake-for-formats.ts describes the result.
CREATE OR REPLACE FUNCTION "millrace"."wake_for_formats"(p_format_keys text[]) RETURNS text
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
PLANNER (cached_plan) AS $$
DECLARE
  v_formats text[] := "millrace"."known_formats"(p_format_keys);
  v_streams integer[];
  v_filled record;
  v_apps record;
BEGIN
  v_streams := ARRAY(
    SELECT DISTINCT f.stream_id FROM "millrace"."webhook_formats" f
      CROSS JOIN LATERAL (SELECT d.state, d.url FROM "millrace"."deployments" d WHERE d.id = f.deployment_id OFFSET 0) d
      WHERE "millrace"."format_key"(f.stream_id, f.name) <> ALL (v_formats) AND d.state = 'current' AND d.url IS NOT NULL);
  IF v_streams = '{}' THEN
    RETURN NULL;
  END IF;
  -- if Postgres crashes and forgets this call, the next one finds the same work
  PERFORM set_config('synchronous_commit', 'off', true);
  SELECT * INTO v_filled FROM "millrace"."refresh_backlog"(v_streams, interval '36 hours', '{}');
  SELECT * INTO v_apps FROM "millrace"."apps_to_wake"(v_formats, NULL, interval '0.25 seconds');
  RETURN json_build_object('streamIds', v_streams, 'urls', v_apps.o_urls, 'nextDueInMs', least(
    ceil(extract(epoch FROM v_apps.o_next_at - clock_timestamp()) * 1000),
    CASE WHEN v_filled.o_more THEN 0 WHEN v_filled.o_held THEN 1000 END));
END
$$;
