-- Like describe_webhooks, but returns a JSON list of objects. That needs no aggregates, which cost most for a few webhooks.
-- Returns null if one of them is an agent's, logs answers, is slowed down, has begun to fail, was just taken over, or has deliveries in trouble.
--
-- It relies on its callers' planner settings, because setting them again would cost every event.
CREATE OR REPLACE FUNCTION "millrace"."describe_few_webhooks"(p_ids text[], p_offsets bigint[], p_heads bigint[])
RETURNS text
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  v_rows text[];
BEGIN
  SELECT ARRAY(SELECT (SELECT row_to_json(t)::text FROM (
      SELECT w.id, w.stream_id AS "streamId", (SELECT s.name FROM "millrace"."streams" s WHERE s.id = w.stream_id) AS stream,
          w.tenant, w.url, w.types, w.ordering, w.format, w.signature, w.max_attempts AS "maxAttempts",
          w.schedule_ms AS "scheduleMs", w.jitter_percent AS "jitterPercent", w.give_up_on AS "giveUpOn",
          w.disable_after_ms AS "disableAfterMs", w.timeout_ms AS "timeoutMs", w.rate_limit AS "rateLimit", w.headers,
          w.event_headers AS "eventHeaders", w.header_prefix AS "headerPrefix", w.saturated, w.settled, w.lease_version AS version,
          CASE WHEN NOT "millrace"."is_large_filter"(w.filter) THEN w.filter END AS filter,
          CASE WHEN "millrace"."is_large_filter"(w.filter) THEN extract(epoch FROM w.updated_at)::text END AS "filterStamp",
          CASE WHEN w.credentials_origin IS NOT NULL
            THEN json_build_object('auth', w.sealed_auth, 'headers', w.sealed_headers) END AS credentials,
          CASE WHEN "millrace"."format_key"(w.stream_id, w.format) <> ''
            THEN json_build_object('description', w.description, 'metadata', w.metadata) END AS notes,
          coalesce(p_offsets[n], w."offset") AS "offset", p_heads[n] AS head,
          ceil(extract(epoch FROM w.due_at - now()) * 1000) AS "dueInMs",
          ceil(extract(epoch FROM w.expires_at - now()) * 1000) AS "expiresInMs",
          (SELECT i.format_1_through FROM "millrace"."installation" i WHERE i.singleton = 1) AS "format1Through",
          ARRAY(
            SELECT json_build_object('id', k.id, 'sealed', k.sealed, 'expiresInMs', ceil(extract(epoch FROM k.expires_at - now()) * 1000))
              FROM "millrace"."webhook_secrets" k WHERE k.webhook_id = w.id AND (k.expires_at IS NULL OR k.expires_at > now())
              ORDER BY k.expires_at DESC NULLS FIRST, k.created_at DESC) AS secrets
        FROM "millrace"."webhooks" w
        WHERE w.id BETWEEN p_ids[n] AND p_ids[n] AND w.format <> 'mcp' AND NOT w.log_answers AND (greatest(w.slowed_until, w.failing_since, w.took_refused_at) > now() - interval '2 minutes') IS NOT TRUE
          AND w.takeover_version IS DISTINCT FROM w.lease_version AND coalesce(
          (SELECT d."offset" FROM "millrace"."deliveries" d WHERE d.webhook_id = w.id AND d."offset" > w."offset" ORDER BY d."offset" LIMIT 1),
          (SELECT d."offset" FROM "millrace"."deliveries" d WHERE d.webhook_id = w.id AND d.state <> 'dead' ORDER BY d.unit LIMIT 1)
        ) IS NULL
        -- backwards, as in release_webhooks
        ORDER BY w.id DESC LIMIT 1) t)
    FROM generate_subscripts(p_ids, 1) n) INTO v_rows;
  RETURN CASE WHEN array_position(v_rows, NULL) IS NULL THEN '[' || array_to_string(v_rows, ',') || ']' END;
END
$$;
