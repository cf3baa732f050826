-- The part of a seek that changes the stored deliveries of a webhook, which the caller has locked. It deletes those after
-- p_offset. With p_skip, the earlier ones become dead letters (W13). Returns how many still wait.
--
-- It publishes no `webhook.exhausted`, because somebody has asked for these dead letters, and there can be millions.
CREATE OR REPLACE FUNCTION "millrace"."seek_deliveries"(p_id text, p_offset bigint, p_skip boolean) RETURNS bigint
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
PLANNER (no_jit) SET enable_seqscan = off SET plan_cache_mode = force_custom_plan AS $$
BEGIN
  DELETE FROM "millrace"."deliveries" d WHERE d.webhook_id = p_id AND d."offset" > p_offset;
  IF NOT p_skip THEN
    RETURN (SELECT count(*) FROM "millrace"."deliveries" d WHERE d.webhook_id = p_id AND d.state <> 'dead');
  END IF;
  UPDATE "millrace"."deliveries" d
    SET state = 'dead', due_at = NULL, format_error = NULL, format_failing_since = NULL, updated_at = clock_timestamp(),
        is_given_up = true, has_one_try = NULL, last_error = 'skipped by a seek' || coalesce('; last error: ' || d.last_error, '')
    WHERE d.webhook_id = p_id AND d.state <> 'dead';
  RETURN 0;
END
$$;
