-- Notes that somebody has asked to send events again, so that the stop of a resend doesn't take that back (W23). These are the event at
-- p_offset, or else the dead letters of a period, including those that the resend has yet to reach. Call it before they are queued. It
-- waits for the webhook's row if a resend is noted there.
CREATE OR REPLACE FUNCTION "millrace"."owe_deliveries"(p_id text, p_offset bigint, p_since timestamptz, p_until timestamptz) RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
PLANNER (index_walk) AS $$
DECLARE
  v_after bigint;
BEGIN
  SELECT (w.resend ->> 'after')::bigint INTO v_after FROM "millrace"."webhooks" w WHERE w.id = p_id AND w.resend IS NOT NULL FOR UPDATE;
  IF NOT FOUND THEN
    RETURN;
  END IF;
  INSERT INTO "millrace"."saved_deliveries" AS s (webhook_id, "offset", is_owed)
    SELECT p_id, p_offset, true WHERE p_offset > v_after
    UNION ALL
    SELECT p_id, d."offset", true FROM "millrace"."deliveries" d
      WHERE p_offset IS NULL AND d.webhook_id = p_id AND d."offset" > v_after AND d.state = 'dead'
        AND d.updated_at >= p_since AND d.updated_at < p_until
    ON CONFLICT (webhook_id, "offset") DO UPDATE SET is_owed = true WHERE NOT s.is_owed;
  UPDATE "millrace"."saved_deliveries" s SET is_owed = true
    WHERE p_offset IS NULL AND s.webhook_id = p_id AND NOT s.is_owed
      AND (s.delivery ->> 'updated_at')::timestamptz >= p_since AND (s.delivery ->> 'updated_at')::timestamptz < p_until;
END
$$;
