-- Deletes up to p_limit saved deliveries of resends that are over. Returns how many. It skips webhooks that are locked.
CREATE OR REPLACE FUNCTION "millrace"."forget_resends"(p_limit integer) RETURNS integer
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
PLANNER (index_walk) AS $$
DECLARE
  v_id text := '';
  v_left integer := p_limit;
  v_count integer;
BEGIN
  WHILE v_left > 0 LOOP
    v_id := (SELECT s.webhook_id FROM "millrace"."saved_deliveries" s WHERE s.webhook_id > v_id ORDER BY s.webhook_id, s."offset" LIMIT 1);
    EXIT WHEN v_id IS NULL;
    CONTINUE WHEN "millrace"."resend_of"(v_id, 1) IS NOT NULL;
    PERFORM FROM "millrace"."webhooks" w WHERE w.id = v_id FOR UPDATE SKIP LOCKED;
    -- a seek may have come before the lock
    CONTINUE WHEN NOT FOUND OR "millrace"."resend_of"(v_id, 1) IS NOT NULL;
    UPDATE "millrace"."webhooks" w SET resend = NULL WHERE w.id = v_id AND w.resend IS NOT NULL;
    DELETE FROM "millrace"."saved_deliveries" s WHERE s.ctid = ANY (ARRAY(
      SELECT o.ctid FROM "millrace"."saved_deliveries" o WHERE o.webhook_id = v_id ORDER BY o."offset" LIMIT v_left FOR UPDATE SKIP LOCKED));
    GET DIAGNOSTICS v_count = ROW_COUNT;
    v_left := v_left - v_count;
  END LOOP;
  RETURN p_limit - v_left;
END
$$;
