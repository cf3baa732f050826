-- The part of declare_stream for the retention. Each field has one owner (J14). An operator who has set it to keep more than the
-- code declares owns it until both agree. Otherwise the code does.
--
-- A field that isn't what the last deploy declared was set by somebody else, whichever release or app that was. If that deploy
-- didn't declare it, `retention_owners` tells.
CREATE OR REPLACE FUNCTION "millrace"."declare_retention"(p_stream_id integer, p_declared jsonb, p_before jsonb) RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  v_owners jsonb;
  v_values jsonb;
  v_field text;
  v_now jsonb;
  v_new jsonb;
  v_keeps_more boolean;
BEGIN
  SELECT s.retention_owners INTO v_owners FROM "millrace"."streams" s WHERE s.id = p_stream_id FOR NO KEY UPDATE;
  v_values := "millrace"."retention_of"(p_stream_id);
  FOR v_field, v_now IN SELECT * FROM jsonb_each(v_values) LOOP
    CONTINUE WHEN (p_declared ? v_field OR p_before ? v_field) IS NOT TRUE;
    v_new := coalesce(p_declared -> v_field, 'null');
    v_keeps_more := CASE WHEN v_field = 'keepUnread' THEN v_now <> v_new AND (v_now = 'true' OR v_new = 'false')
      ELSE v_new <> 'null' AND (v_now = 'null' OR v_now > v_new) END;
    IF coalesce(v_now <> p_before -> v_field, v_owners ->> v_field = 'operator') AND v_keeps_more THEN
      v_owners := coalesce(v_owners, '{}') || jsonb_build_object(v_field, 'operator');
    ELSE
      v_owners := coalesce(v_owners, '{}') || jsonb_build_object(v_field, 'code');
      v_values := v_values || jsonb_build_object(v_field, v_new);
    END IF;
  END LOOP;
  UPDATE "millrace"."streams" s
    SET retain_age_ms = (v_values ->> 'ageMs')::bigint, retain_count = (v_values ->> 'count')::bigint,
        keep_unread = v_values -> 'keepUnread' = 'true', drops_unread = v_values -> 'keepUnread' = 'false', retention_owners = v_owners
    WHERE s.id = p_stream_id;
END
$$;
