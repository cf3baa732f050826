-- How many attempts a successful retry took, or 0, like `successfulRetries` in src/webhooks/registry/log/delivery-row.ts.
-- It stops where the log gets older than the event, so earlier history costs nothing. The hour allows for slow requests and clocks.
CREATE OR REPLACE FUNCTION "millrace"."logged_attempts"(p_webhook_id text, p_offset bigint, p_published_at timestamptz) RETURNS integer
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp
PLANNER (index_walk, no_parallel) AS $$
BEGIN
  RETURN coalesce((
    SELECT CASE WHEN a.is_success THEN a.attempt END FROM (
        SELECT a.attempt, a.at, a."offset" = p_offset AND a.outcome = 'delivered' AND a.attempt > 1 AS is_success
          FROM "millrace"."attempts" a WHERE a.webhook_id BETWEEN p_webhook_id AND p_webhook_id
          ORDER BY a.webhook_id DESC, a.id DESC LIMIT 1000) a
      WHERE a.is_success OR a.at < p_published_at - interval '1 hour' LIMIT 1), 0);
END
$$;
