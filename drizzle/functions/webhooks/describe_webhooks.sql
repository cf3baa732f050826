-- Returns everything that is needed to deliver to some webhooks, as a JSON object that has a list for each field: Postgres
-- writes that in a third of the time that a list of objects takes. The three arrays are parallel: p_offsets has the offset
-- to continue after (null: the webhook's own), and p_heads has the offset of its last event, if known. Secrets are in lists of
-- their own, with the position of their webhook. Deliveries in trouble are only looked up for webhooks that have any.
-- A large filter is left out, and has a stamp instead: see src/webhooks/engine/claim/large-filters.ts.
CREATE OR REPLACE FUNCTION "millrace"."describe_webhooks"(p_ids text[], p_offsets bigint[], p_heads bigint[])
RETURNS text
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
PLANNER (cached_plan, index_scans, index_order, nested_loops) AS $$
DECLARE
  v_default_disable_ms CONSTANT bigint := 5 * 86400000;
  v_usual text;
  v_has_rare boolean;
  v_agents json[] := array_fill(NULL::json, ARRAY[cardinality(p_ids)]);
  v_troubles json[] := v_agents;
  -- left out unless one of them logs answers
  v_logging text;
BEGIN
  SELECT json_build_object(
      'id', array_agg(t.id), 'streamId', array_agg(t.stream_id), 'stream', array_agg((SELECT s.name FROM "millrace"."streams" s WHERE s.id = t.stream_id)),
      'tenant', array_agg(t.tenant), 'url', array_agg(t.url), 'types', array_agg(to_json(t.types)),
      'filter', array_agg(CASE WHEN NOT t.has_large_filter THEN t.filter END),
      'filterStamps', json_object_agg(t.id, extract(epoch FROM t.updated_at)::text) FILTER (WHERE t.has_large_filter),
      'ordering', array_agg(t.ordering), 'format', array_agg(t.format),
      'maxAttempts', array_agg(t.max_attempts), 'signature', array_agg(t.signature),
      'scheduleMs', array_agg(to_json(t.schedule_ms)), 'jitterPercent', array_agg(t.jitter_percent),
      'giveUpOn', json_object_agg(t.id, t.give_up_on) FILTER (WHERE t.give_up_on IS NOT NULL),
      'disableAfterMs', json_object_agg(t.id, t.disable_after_ms) FILTER (WHERE t.disable_after_ms IS DISTINCT FROM v_default_disable_ms),
      'timeoutMs', array_agg(t.timeout_ms), 'rateLimit', array_agg(t.rate_limit), 'headers', array_agg(t.headers),
      'eventHeaders', array_agg(t.event_headers), 'headerPrefix', array_agg(t.header_prefix),
      'credentials', json_object_agg(t.id, json_build_object('auth', t.sealed_auth, 'headers', t.sealed_headers))
        FILTER (WHERE t.credentials_origin IS NOT NULL),
      'notes', json_object_agg(t.id, json_build_object('description', t.description, 'metadata', t.metadata))
        FILTER (WHERE t.format NOT IN ('standard', 'raw', 'cloudevents', 'cloudevents-binary', 'mcp')),
      'offset', array_agg(coalesce(c."offset", t."offset")), 'head', array_agg(c.head), 'saturated', array_agg(t.saturated),
      'settled', array_agg(t.settled), 'dueInMs', array_agg(ceil(extract(epoch FROM t.due_at - now()) * 1000)),
      'expiresInMs', array_agg(ceil(extract(epoch FROM t.expires_at - now()) * 1000)),
      'format1Through', (SELECT i.format_1_through FROM "millrace"."installation" i WHERE i.singleton = 1),
      'version', array_agg(t.lease_version), 'secrets', (
        SELECT json_build_object('of', array_agg(k.position - 1), 'id', array_agg(k.id), 'sealed', array_agg(k.sealed),
            'expiresInMs', array_agg(ceil(extract(epoch FROM k.expires_at - now()) * 1000)))
          FROM (
            SELECT c.position, k.* FROM unnest(p_ids) WITH ORDINALITY AS c (id, position)
              CROSS JOIN LATERAL (
                SELECT k.id, k.sealed, k.expires_at, k.created_at FROM "millrace"."webhook_secrets" k
                  WHERE k.webhook_id = c.id AND (k.expires_at IS NULL OR k.expires_at > now()) OFFSET 0) k
              ORDER BY c.position, k.expires_at DESC NULLS FIRST, k.created_at DESC
          ) k)),
      -- old dead letters are nothing that a worker has to know
      bool_or(t.format = 'mcp' OR t.log_answers OR greatest(t.slowed_until, t.failing_since, t.took_refused_at) > now() - interval '2 minutes'
        OR t.takeover_version = t.lease_version OR coalesce(
        (SELECT d."offset" FROM "millrace"."deliveries" d WHERE d.webhook_id = t.id AND d."offset" > t."offset" ORDER BY d."offset" LIMIT 1),
        (SELECT d."offset" FROM "millrace"."deliveries" d WHERE d.webhook_id = t.id AND d.state <> 'dead' ORDER BY d.unit LIMIT 1)
      ) IS NOT NULL)
    INTO v_usual, v_has_rare
    FROM unnest(p_ids, p_offsets, p_heads) AS c (id, "offset", head)
    -- OFFSET 0 makes Postgres use the index for each webhook, even if it misjudges the size of the table
    CROSS JOIN LATERAL (
      SELECT w.*, "millrace"."is_large_filter"(w.filter) AS has_large_filter FROM "millrace"."webhooks" w WHERE w.id = c.id OFFSET 0) t;
  IF v_has_rare THEN
    SELECT array_agg(CASE WHEN w.format = 'mcp' THEN json_build_object('event', w.subscription ->> 'event',
          'lost', coalesce(w.lost_through > w."offset", false), 'numbers', CASE WHEN w.tenant IS NOT NULL THEN (
            SELECT left("millrace"."tenant_secret"(i.id, w.tenant), 24) FROM "millrace"."installation" i) END) END),
        array_agg(CASE WHEN (SELECT d."offset" FROM "millrace"."deliveries" d WHERE d.webhook_id = w.id LIMIT 1) IS NOT NULL
            OR w.takeover_version = w.lease_version
            OR greatest(w.slowed_until, w.took_refused_at) > now() - interval '2 minutes'
          THEN json_build_object(
            'isTakeover', w.takeover_version = w.lease_version,
            'failures', CASE WHEN w.failing_since IS NULL THEN 0 WHEN w.is_in_outage THEN 2 ELSE 1 END,
            'takesRefusedMs', ceil(1000 * extract(epoch FROM w.took_refused_at + interval '2 minutes' - now())),
            'slowed', CASE WHEN greatest(w.slowdown_ends_at, w.slowed_until) > now() OR w.failing_since IS NOT NULL THEN json_build_object(
              'pauseMs', coalesce(ceil(1000 * extract(epoch FROM w.slowed_until - now())), -60000), -- none: as if it were long over
              'rate', CASE WHEN w.slowdown_ends_at > now() THEN w.slowed_rate END,
              'endsInMs', ceil(1000 * extract(epoch FROM w.slowdown_ends_at - now())),
              'failing', CASE WHEN w.failing_since IS NOT NULL THEN json_build_object(
                'ms', ceil(extract(epoch FROM now() - w.failing_since) * 1000),
                'refused', (SELECT count(*) FROM (
                  SELECT d.first_failed_at, d.first_status FROM "millrace"."deliveries" d
                    WHERE d.webhook_id = w.id ORDER BY d."offset" DESC LIMIT 32) d
                  WHERE d.first_failed_at > w.failing_since - interval '100 milliseconds' AND d.first_status IN (429, 503))) END) END,
            'units', (SELECT json_agg(DISTINCT d.unit) FROM "millrace"."deliveries" d
              WHERE NOT p.has_many_units AND d.webhook_id = w.id AND d.state <> 'dead' AND d.unit IS NOT NULL),
            'recorded', (SELECT json_agg(d."offset") FROM "millrace"."deliveries" d
              WHERE d.webhook_id = w.id AND d."offset" > w."offset"),
            'unorderedRetries', (SELECT count(*) FROM (
              SELECT FROM "millrace"."deliveries" d
                WHERE d.webhook_id = w.id AND d.state = 'retrying' AND d.unit IS NULL LIMIT 1000) t), 'hasUnlistedUnits', p.has_many_units) END),
        '"logAnswers" : ' || (json_object_agg(w.id, true) FILTER (WHERE w.log_answers))::text || ', '
      INTO v_agents, v_troubles, v_logging
      FROM unnest(p_ids) AS c (id)
      LEFT JOIN LATERAL (SELECT * FROM "millrace"."webhooks" w WHERE w.id = c.id OFFSET 0) w ON true
      CROSS JOIN LATERAL (
        SELECT
          -- A recovery can queue any number of keys, too many to list in each claim. Without the list, the worker must take no
          -- new events. follow_recoveries ends that.
          w.recovery_version IS NOT NULL AND w.ordering = 'key' AND (
            SELECT d."offset" FROM "millrace"."deliveries" d WHERE d.webhook_id = w.id AND d.state = 'retrying' ORDER BY d.due_at OFFSET 999 LIMIT 1
          ) IS NOT NULL AND (
            SELECT d.unit FROM "millrace"."deliveries" d WHERE d.webhook_id = w.id AND d.state <> 'dead' ORDER BY d.unit LIMIT 1
          ) IS NOT NULL AS has_many_units OFFSET 0) p;
  END IF;
  RETURN format('{"agent" : %s, "trouble" : %s, %s', to_json(v_agents), to_json(v_troubles), v_logging) || substr(v_usual, 2);
END
$$;
