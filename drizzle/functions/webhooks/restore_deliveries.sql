-- For end_resend: moves a locked webhook's saved deliveries back, unless their events have a row again. Afterwards, the first waiting
-- delivery of each unit is its head. Dead letters that somebody has asked for meanwhile are queued, as by recover_deliveries.
CREATE OR REPLACE FUNCTION "millrace"."restore_deliveries"(p_id text) RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
PLANNER (index_walk) AS $$
DECLARE
  v_owed CONSTANT bigint[] := ARRAY(
    SELECT s."offset" FROM "millrace"."saved_deliveries" s
      WHERE s.webhook_id = p_id AND s.is_owed AND s.delivery ->> 'state' = 'dead'
        AND (SELECT true FROM "millrace"."deliveries" d WHERE d.webhook_id = p_id AND d."offset" = s."offset") IS NULL
      ORDER BY s."offset");
  v_row record;
BEGIN
  WITH saved AS (DELETE FROM "millrace"."saved_deliveries" s WHERE s.webhook_id = p_id RETURNING s.delivery)
  INSERT INTO "millrace"."deliveries"
    SELECT d.* FROM saved s CROSS JOIN LATERAL json_populate_record(NULL::"millrace"."deliveries", s.delivery) d WHERE s.delivery IS NOT NULL
    ON CONFLICT DO NOTHING;
  FOR v_row IN
    SELECT d."offset", d.is_head FROM (
      SELECT d."offset", d.state, row_number() OVER (PARTITION BY d.unit ORDER BY d."offset") = 1 AS is_head
        FROM "millrace"."deliveries" d WHERE d.webhook_id = p_id AND d.state <> 'dead' AND d.unit IS NOT NULL) d
      WHERE d.is_head <> (d.state = 'retrying')
  LOOP
    UPDATE "millrace"."deliveries" d
      SET state = CASE WHEN v_row.is_head THEN 'retrying' ELSE 'blocked' END, due_at = CASE WHEN v_row.is_head THEN clock_timestamp() END,
        planned_at = coalesce(d.planned_at, d.due_at)
      WHERE d.webhook_id = p_id AND d."offset" = v_row."offset";
  END LOOP;
  FOR v_row IN
    SELECT d."offset", coalesce(d.unit, CASE w.ordering WHEN 'stream' THEN '' WHEN 'key' THEN e.key END) AS unit
      FROM unnest(v_owed) AS o ("offset")
      CROSS JOIN LATERAL (SELECT * FROM "millrace"."webhooks" w WHERE w.id = p_id OFFSET 0) w
      CROSS JOIN LATERAL (SELECT * FROM "millrace"."deliveries" d WHERE d.webhook_id = p_id AND d."offset" = o."offset" OFFSET 0) d
      CROSS JOIN LATERAL (SELECT e.key FROM "millrace"."events" e WHERE e.stream_id = w.stream_id AND e."offset" = o."offset" OFFSET 0) e
      -- an event that was given up before its turn would pass the earlier ones of its key
      WHERE NOT (d."offset" > w."offset" AND d.attempts = 0 AND d.unit IS NULL)
  LOOP
    PERFORM "millrace"."recover_delivery"(p_id, v_row."offset", v_row.unit, 0);
  END LOOP;
END
$$;
