-- Compatible with processes that know 0097_older_grants.
-- From drizzle/functions/webhooks/skip_through.sql
-- A seek of a locked webhook to p_offset that only gives up the deliveries through p_through, which is not after p_offset (W13).
-- In each of their units, the next delivery becomes due. Returns how many deliveries still wait.
--
-- The caller has ended the lease, so no worker saves a delivery afterwards. Like seek_deliveries, this publishes no `webhook.exhausted`.
CREATE OR REPLACE FUNCTION "millrace"."skip_through"(p_id text, p_offset bigint, p_through bigint) RETURNS bigint
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET jit = off SET enable_seqscan = off SET plan_cache_mode = force_custom_plan AS $$
BEGIN
  -- first, because it restores the retries that a resend has put aside, and drops the repeats, which would become dead letters
  PERFORM "millrace"."end_resend"(p_id, 0);
  WITH given_up AS (
    UPDATE "millrace"."deliveries" d
      SET state = 'dead', due_at = NULL, format_error = NULL, format_failing_since = NULL, updated_at = clock_timestamp(),
          is_given_up = true, has_one_try = NULL, last_error = 'skipped by a seek' || coalesce('; last error: ' || d.last_error, '')
      WHERE d.webhook_id = p_id AND d.state <> 'dead' AND d."offset" <= p_through RETURNING d.unit)
  UPDATE "millrace"."deliveries" d SET state = 'retrying', due_at = clock_timestamp(), updated_at = clock_timestamp()
    WHERE d.webhook_id = p_id AND d.state = 'blocked' AND d."offset" = ANY (ARRAY(
      SELECT (
          SELECT h."offset" FROM "millrace"."deliveries" h
            WHERE h.webhook_id = p_id AND h.unit BETWEEN g.unit AND g.unit AND h.state <> 'dead' AND h."offset" > p_through
            ORDER BY h.unit, h."offset" LIMIT 1)
        FROM (SELECT DISTINCT u.unit FROM given_up u) g));
  RETURN "millrace"."seek_webhook"(p_id, p_offset, false);
END
$$;
