-- The stored events in a range of offsets that a webhook has sent since its last seek: it is past them, it selected them, and they have
-- no row in `deliveries`. The range must not begin before that seek's place.
CREATE OR REPLACE FUNCTION "millrace"."sent_events"(p_id text, p_after bigint, p_through bigint)
RETURNS TABLE (o_offset bigint, o_type text, o_key text, o_data json)
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp
PLANNER (index_walk) AS $$
DECLARE
  v_webhook record;
  v_through bigint;
BEGIN
  SELECT w.stream_id, w.tenant, w."offset", w.settled::jsonb AS settled INTO v_webhook FROM "millrace"."webhooks" w WHERE w.id = p_id;
  v_through := least(p_through,
    greatest(v_webhook."offset", (v_webhook.settled ->> 'to')::bigint, (v_webhook.settled -> 'done' ->> -1)::bigint));
  RETURN QUERY
    SELECT e."offset", e.type, e.key, e.data FROM (
        (SELECT e."offset", e.type, e.key, e.data FROM "millrace"."events" e
          WHERE v_webhook.tenant IS NULL AND e.stream_id = v_webhook.stream_id AND e."offset" > p_after AND e."offset" <= v_through
          ORDER BY e."offset")
        UNION ALL
        -- ANY and ORDER BY choose the index of tenants
        (SELECT e."offset", e.type, e.key, e.data FROM "millrace"."events" e
          WHERE v_webhook.tenant IS NOT NULL AND e.tenant = ANY (ARRAY[v_webhook.tenant]) AND e.stream_id = v_webhook.stream_id
            AND e."offset" > p_after AND e."offset" <= v_through
          ORDER BY e.tenant, e."offset")) e
      WHERE (e."offset" <= v_webhook."offset" OR "millrace"."is_past"(e."offset", v_webhook."offset", v_webhook.settled))
        AND (SELECT true FROM "millrace"."deliveries" d WHERE d.webhook_id = p_id AND d."offset" = e."offset") IS NULL
        AND (
          SELECT (s.types IS NULL AND s.filter IS NULL) OR "millrace"."selects_event"(s.types, s.filter, e.type, e.key, e.data)
            FROM "millrace"."webhook_spans" s WHERE s.webhook_id = p_id AND s.after < e."offset" ORDER BY s.after DESC LIMIT 1);
END
$$;
