-- Lists the active webhooks of a stream that only select what apps no longer declare: see stuck_work. It reads up to p_scan
-- webhooks. An event that came more than a day after the removal shows that somebody else publishes them.
CREATE OR REPLACE FUNCTION "millrace"."waits_of_stream"(p_stream_id integer, p_scan integer)
RETURNS TABLE (o_what text, o_needs text, o_since timestamptz, o_example text)
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
PLANNER (index_walk) AS $$
DECLARE
  v_retired_at CONSTANT timestamptz := (SELECT s.retired_at FROM "millrace"."streams" s WHERE s.id = p_stream_id);
BEGIN
  IF v_retired_at IS NULL THEN
    PERFORM FROM "millrace"."event_types" t WHERE t.stream_id = p_stream_id AND t.retired_at IS NOT NULL LIMIT 1;
    IF NOT FOUND THEN
      RETURN;
    END IF;
  ELSIF EXISTS (
    -- these publish without the app, however rarely
    SELECT FROM "millrace"."streams" s WHERE s.id = p_stream_id AND s.name IN (
      SELECT o.stream FROM "millrace"."sources" o
      UNION ALL
      SELECT w.o_stream FROM "millrace"."watched_tables"() w
      UNION ALL
      SELECT d.target FROM (
        SELECT * FROM "millrace"."schedules" d WHERE NOT d.paused AND d.next_at IS NOT NULL ORDER BY greatest(d.next_at, d.retry_at) LIMIT p_scan) d
        WHERE d.target_kind = 'stream')
  ) THEN
    RETURN;
  END IF;
  RETURN QUERY
    WITH latest AS MATERIALIZED (
      SELECT e.type, max(e.published_at) - interval '24 hours' AS at FROM (
        SELECT e.type, e.published_at FROM "millrace"."events" e
          WHERE e.stream_id = p_stream_id AND e."offset" > (SELECT s.starts_after FROM "millrace"."streams" s WHERE s.id = p_stream_id)
          ORDER BY e."offset" DESC LIMIT 1000) e
        GROUP BY e.type
    ), types AS MATERIALIZED (
      SELECT t.type, t.retired_at FROM "millrace"."event_types" t WHERE t.stream_id = p_stream_id
    ), webhooks AS MATERIALIZED (
      SELECT w.id, w.types FROM (
        SELECT * FROM "millrace"."webhooks" w WHERE w.stream_id = p_stream_id ORDER BY w.stream_id, w.id LIMIT p_scan) w
        WHERE NOT "millrace"."is_stopped"(w) AND w.expires_at IS NULL
    ), selections AS MATERIALIZED (
      SELECT s.types, r.since FROM (SELECT DISTINCT w.types FROM webhooks w) s
        CROSS JOIN LATERAL (
          SELECT ARRAY(SELECT replace(replace(u, '_', E'\\_'), '*', '%') FROM unnest(coalesce(s.types, '{*}')) u) AS patterns OFFSET 0) p
        CROSS JOIN LATERAL (
          SELECT coalesce(v_retired_at, (
            SELECT max(t.retired_at) FROM types t WHERE t.type LIKE ANY (p.patterns) HAVING count(*) = count(t.retired_at))) AS since OFFSET 0) r
        WHERE r.since IS NOT NULL AND NOT EXISTS (SELECT FROM latest l WHERE l.at > r.since AND l.type LIKE ANY (p.patterns))
    )
    SELECT 'webhooks', CASE WHEN v_retired_at IS NULL THEN 'types' ELSE 'stream' END, s.since, w.id
      FROM selections s JOIN webhooks w ON w.types IS NOT DISTINCT FROM s.types;
END
$$;
