-- Puts one delivery of a locked webhook into the unit p_unit, at the place of its offset (W22). If it is the first there, or has no unit,
-- it is due now, and the unit's former head waits behind it. Both keep the time of their next attempt in `planned_at`, so a request
-- before that time is an early try.
--
-- The count of early tries begins anew. Otherwise, tries by hand would use up those that bring the event when the endpoint is back.
--
-- A dead letter that was given up gets one try. Earlier releases didn't store that fact, but such a dead letter has attempts left.
--
-- It relies on its callers' planner settings.
CREATE OR REPLACE FUNCTION "millrace"."recover_delivery"(p_id text, p_offset bigint, p_unit text, p_attempts integer)
RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  v_now CONSTANT timestamptz := clock_timestamp();
  v_first_other CONSTANT bigint := (
    SELECT d."offset" FROM "millrace"."deliveries" d
      WHERE d.webhook_id = p_id AND d.unit BETWEEN p_unit AND p_unit AND d.state <> 'dead' AND d."offset" <> p_offset
      ORDER BY d.unit, d."offset" LIMIT 1);
  v_is_head CONSTANT boolean := (v_first_other < p_offset) IS NOT TRUE;
BEGIN
  UPDATE "millrace"."deliveries" d
    SET unit = p_unit, attempts = p_attempts, state = CASE WHEN v_is_head THEN 'retrying' ELSE 'blocked' END,
      due_at = CASE WHEN v_is_head THEN least(d.due_at, v_now) END,
      planned_at = CASE WHEN d.state <> 'dead' THEN coalesce(d.planned_at, d.due_at) END, is_given_up = NULL,
      has_one_try = CASE WHEN d.state <> 'dead' THEN d.has_one_try
        ELSE coalesce(d.is_given_up, d.attempts < (SELECT w.max_attempts FROM "millrace"."webhooks" w WHERE w.id = p_id)) END,
      updated_at = CASE WHEN d.state = 'dead' THEN v_now ELSE d.updated_at END, early_tries = NULL, is_brought_forward = NULL
    WHERE d.webhook_id = p_id AND d."offset" = p_offset;
  IF v_first_other > p_offset THEN
    -- `|| ''` keeps Postgres from searching an index of all the webhook's retries
    UPDATE "millrace"."deliveries" d
      SET state = 'blocked', due_at = NULL, planned_at = coalesce(d.planned_at, d.due_at), early_tries = NULL, is_brought_forward = NULL
      WHERE d.webhook_id = p_id AND d."offset" = v_first_other AND d.state || '' = 'retrying';
  END IF;
END
$$;
