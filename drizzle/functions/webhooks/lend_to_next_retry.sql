-- Like lend_try, for one of the retries of a webhook that are due next: the first that can take such a try.
-- Returns whether there is one.
--
-- The flush has locked the webhook. It relies on its callers' planner settings.
CREATE OR REPLACE FUNCTION "millrace"."lend_to_next_retry"(p_id text, p_since timestamptz) RETURNS boolean
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  v_head record;
BEGIN
  -- a try of any of them counts, or one event would lend its try to each
  SELECT (array_agg(d."offset" ORDER BY greatest(d.lent_from, now()), d.due_at))[1] AS "offset", max(d.lent_through) AS lent_through
    INTO v_head FROM (
      SELECT d."offset", d.lent_through, d.lent_from, d.due_at FROM "millrace"."deliveries" d
        WHERE d.webhook_id = p_id AND d.state = 'retrying' ORDER BY d.due_at LIMIT 100) d
    WHERE d.lent_through IS NOT NULL;
  IF v_head."offset" IS NOT NULL AND p_since IS NOT NULL THEN
    PERFORM "millrace"."lend_try"(p_id, v_head."offset", p_since, v_head.lent_through);
  END IF;
  RETURN v_head."offset" IS NOT NULL;
END
$$;
