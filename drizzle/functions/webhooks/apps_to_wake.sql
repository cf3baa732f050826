-- Finds the apps that have to be woken for webhooks whose format the caller lacks (W11). Call refresh_backlog first.
--
-- All callers share `woken_at`, so an app gets one request however many notice its work, and apps never wake each other in
-- a circle. While the same work waits, the pause doubles, up to an hour.
--
-- It scans `webhook_formats`, which is tiny: an empty table costs no page that way.
--
-- o_urls: wake these now. o_next_at: call again then; null: only after new work.
--
-- @param p_formats what known_formats returns
-- @param p_app the app of a drain. Its timers may reach the deployment that has the format, even without an address.
-- @param p_grace an app starts a drain for its own writes, so it gets this long to do that
CREATE OR REPLACE FUNCTION "millrace"."apps_to_wake"(
  p_formats text[],
  p_app text,
  p_grace interval,
  OUT o_urls text[],
  OUT o_next_at timestamptz
)
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
PLANNER (cached_plan) SET enable_seqscan = on AS $$
DECLARE
  v_format record;
  v_work record;
  v_now timestamptz;
  v_at timestamptz;
BEGIN
  o_urls := '{}';
  FOR v_format IN
    SELECT f.*, d.url, "millrace"."format_key"(f.stream_id, f.name) AS key FROM "millrace"."webhook_formats" f
      CROSS JOIN LATERAL (SELECT d.app, d.state, d.url FROM "millrace"."deployments" d WHERE d.id = f.deployment_id OFFSET 0) d
      WHERE "millrace"."format_key"(f.stream_id, f.name) <> ALL (p_formats)
        AND d.state = 'current' AND (d.url IS NOT NULL OR d.app = p_app)
  LOOP
    SELECT * INTO v_work FROM "millrace"."format_work"(v_format.key);
    o_next_at := least(o_next_at, v_work.o_next_at);
    CONTINUE WHEN v_work.o_since IS NULL;
    v_now := clock_timestamp();
    v_at := CASE WHEN v_format.woken_at >= v_work.o_since
      THEN v_format.woken_at + least(greatest(v_format.woken_at - v_work.o_since, interval '2 seconds'), interval '1 hour')
      ELSE greatest(v_work.o_since + p_grace, v_format.woken_at + interval '0.5 seconds') END;
    IF v_at <= v_now THEN
      v_at := v_now + interval '2 seconds';
      UPDATE "millrace"."webhook_formats" f SET woken_at = v_now WHERE f.ctid = (
        SELECT o.ctid FROM "millrace"."webhook_formats" o
          WHERE (o.stream_id, o.name) = (v_format.stream_id, v_format.name) AND o.woken_at IS NOT DISTINCT FROM v_format.woken_at
          FOR UPDATE SKIP LOCKED);
      IF FOUND AND v_format.url IS NOT NULL AND v_format.url <> ALL (o_urls) THEN
        o_urls := o_urls || v_format.url;
      END IF;
    END IF;
    o_next_at := least(o_next_at, v_at);
  END LOOP;
END
$$;
