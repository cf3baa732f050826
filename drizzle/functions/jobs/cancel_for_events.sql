-- The part of route_chosen for cancelling events (J7). Offsets are in order across streams, so they say which event was
-- earlier. For a run that was sent, the database's clock does. Earlier events that have no run yet find a row in
-- `cancellations`. route_chosen has only locked the job's triggers so far, so this may wait for busy runs.
CREATE OR REPLACE FUNCTION "millrace"."cancel_for_events"(p_queue_id integer, p_routing text, p_pages jsonb) RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
PLANNER (index_walk) AS $$
DECLARE
  v_ids bigint[];
  v_types text;
BEGIN
  WITH latest AS (
    SELECT DISTINCT ON (e.tenant, c.key) coalesce(e.tenant, '') AS tenant, c.key, e."offset", e.type, e.published_at
      FROM jsonb_to_recordset(p_pages) AS p ("streamId" integer, cancels boolean, choices jsonb)
      CROSS JOIN LATERAL (
        SELECT * FROM "millrace"."job_triggers" t
          WHERE t.stream_id = p."streamId" AND t.queue_id = p_queue_id AND t.cancels AND p.cancels
            AND t.routing = p_routing AND t.retired_at IS NULL OFFSET 0) t
      CROSS JOIN jsonb_to_recordset(p.choices) AS c ("offset" bigint, key text)
      CROSS JOIN LATERAL (SELECT * FROM "millrace"."events" e WHERE e.stream_id = t.stream_id AND e."offset" = c."offset" OFFSET 0) e
      WHERE c."offset" > t."offset"
        AND e."offset" > coalesce((SELECT n.erase_through FROM "millrace"."tenants" n WHERE n.name = e.tenant), 0)
      ORDER BY e.tenant, c.key, e."offset" DESC
  ), noted AS (
    INSERT INTO "millrace"."cancellations" AS c (tenant, key, queue_id, "offset", type)
      SELECT l.tenant, l.key, p_queue_id, l."offset", l.type FROM latest l
      ON CONFLICT (tenant, key, queue_id) DO UPDATE SET "offset" = excluded."offset", type = excluded.type
        WHERE c."offset" < excluded."offset"
  )
  SELECT array_agg(m.id), string_agg(DISTINCT l.type, ' or ') INTO v_ids, v_types FROM latest l
    CROSS JOIN unnest("millrace"."replaced_queues"(p_queue_id)) AS q (id)
    CROSS JOIN LATERAL "millrace"."selected_runs"(q.id, l.key, l.tenant) AS u (id)
    CROSS JOIN LATERAL (
      SELECT m.id, m.sent_at, m.headers FROM "millrace"."messages" m WHERE m.id = u.id
      UNION ALL SELECT d.id, d.sent_at, d.headers FROM "millrace"."dead_letters" d WHERE d.id = u.id LIMIT 1) m
    WHERE CASE WHEN m.headers ->> 'millrace-stream' IS NULL THEN m.sent_at <= l.published_at
      ELSE (m.headers ->> 'millrace-offset')::bigint < l."offset" END
      -- its key isn't final, so settle_early_runs does it
      AND NOT "millrace"."is_early"(p_queue_id, m.id);
  IF v_ids IS NOT NULL THEN
    PERFORM "millrace"."cancel_runs"(v_ids, format('the event %s has cancelled it', "millrace"."cut_text"(v_types, 1000)), true);
  END IF;
END
$$;
