-- Notes since when no app declares a stream or an event type that one has declared before. Only stuck_work reads that: they
-- go on working. A displaced deployment counts, because it may be a quiet service. A stream that is declared without
-- event types may have any.
CREATE OR REPLACE FUNCTION "millrace"."retire_streams"() RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
PLANNER (no_jit) AS $$
BEGIN
  WITH declared AS MATERIALIZED (
    SELECT s ->> 'name' AS stream, t.type #>> '{}' AS type, bool_or(d.state <> 'replaced') AS is_live
      FROM "millrace"."deployments" d CROSS JOIN jsonb_array_elements(d.declarations -> 'streams') s
      LEFT JOIN jsonb_path_query(s, '$.eventTypes[*].type') AS t (type) ON true GROUP BY 1, 2
  ), streams AS (
    UPDATE "millrace"."streams" s SET retired_at = CASE WHEN NOT d.is_live THEN clock_timestamp() END
      FROM (SELECT d.stream, bool_or(d.is_live) AS is_live FROM declared d GROUP BY 1) d
      WHERE s.name = d.stream AND (s.retired_at IS NULL) <> d.is_live
        -- Millrace goes on publishing on its own streams
        AND (d.is_live OR NOT starts_with(s.name, 'millrace.'))
  )
  UPDATE "millrace"."event_types" t SET retired_at = CASE WHEN NOT d.is_live THEN clock_timestamp() END
    FROM (
      SELECT d.stream, d.type, d.is_live OR bool_or(d.is_live AND d.type IS NULL) OVER (PARTITION BY d.stream) AS is_live FROM declared d
    ) d JOIN "millrace"."streams" s ON s.name = d.stream
    WHERE (t.stream_id, t.type) = (s.id, d.type) AND (t.retired_at IS NULL) <> d.is_live;
END
$$;
