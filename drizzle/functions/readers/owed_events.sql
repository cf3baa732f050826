-- Lists the readers that haven't read some of a stream's events, each with those events and its own offset. p_offsets is in order, and
-- p_tenants has their tenants. It only asks the readers of these tenants and those of all events, so other customers cost nothing.
--
-- A reader is plain if its offset alone says which of these events it is done with. Plain readers with the same tenant and types share one
-- search, so those that have stopped cost little. The others go by unread_events.
--
-- @param p_holders it may leave out those for which retention doesn't wait (see hold_kind), and adds the dead letters that hold events
CREATE OR REPLACE FUNCTION "millrace"."owed_events"(p_stream_id integer, p_offsets bigint[], p_tenants text[], p_holders boolean)
RETURNS TABLE (o_kind text, o_tenant text, o_name text, o_offsets bigint[], o_offset bigint)
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp
PLANNER (index_walk) AS $$
DECLARE
  v_first CONSTANT bigint := p_offsets[1];
  v_last CONSTANT bigint := p_offsets[cardinality(p_offsets)];
  v_all CONSTANT boolean := NOT p_holders OR (SELECT s.keep_unread OR NOT s.drops_unread FROM "millrace"."streams" s WHERE s.id = p_stream_id);
  -- those that managed_consumer may know
  v_managed CONSTANT text[] := ARRAY(
    SELECT t.consumer FROM "millrace"."job_triggers" t
      WHERE t.stream_id = p_stream_id AND t.consumer IS NOT NULL AND (t.retired_at IS NULL OR t.retired_at > now() - interval '24 hours'));
BEGIN
  RETURN QUERY
    WITH tenants (name, last) AS MATERIALIZED (
      SELECT e.tenant, max(e."offset") FROM unnest(p_offsets, p_tenants) AS e ("offset", tenant) WHERE e.tenant <> '' GROUP BY e.tenant
      UNION ALL SELECT '', v_last
    ), readers (kind, tenant, name, "offset", types, is_plain) AS MATERIALIZED (
      SELECT 'webhook', t.name, w.id, w."offset", nullif(w.types, '{}'), d.has_failed IS NULL AND (
          (w.settled ->> 'to')::bigint >= v_first OR v_first <= ANY (translate(w.settled ->> 'done', '[]', '{}')::bigint[])) IS NOT TRUE
        FROM tenants t
        -- BETWEEN and ORDER BY choose the indexes, as in refresh_backlog
        CROSS JOIN LATERAL (
          (SELECT w.id, w."offset", w.types, w.settled FROM "millrace"."webhooks" w
            WHERE t.name = '' AND w.stream_id = p_stream_id AND w.tenant IS NULL AND (v_all OR NOT "millrace"."is_stopped"(w))
            ORDER BY "millrace"."format_key"(w.stream_id, w.format), w.tenant)
          UNION ALL
          (SELECT w.id, w."offset", w.types, w.settled FROM "millrace"."webhooks" w
            WHERE w.stream_id = p_stream_id AND w.tenant BETWEEN t.name AND t.name AND (v_all OR NOT "millrace"."is_stopped"(w))
            ORDER BY w.tenant)) w
        LEFT JOIN LATERAL (
          SELECT true AS has_failed FROM "millrace"."deliveries" d
            WHERE d.webhook_id = w.id AND d."offset" BETWEEN v_first AND t.last ORDER BY d."offset" LIMIT 1) d ON true
        WHERE w."offset" < t.last OR d.has_failed
      UNION ALL
      SELECT 'consumer', t.name, o.consumer, o."offset", NULL, true FROM tenants t CROSS JOIN LATERAL (
        SELECT o.consumer, o."offset" FROM "millrace"."offsets" o
          WHERE v_all AND o.stream_id = p_stream_id AND o.tenant = t.name AND o."offset" < t.last AND (t.name <> '' OR o.consumer <> ALL (v_managed))
          ORDER BY o.consumer) o
      UNION ALL
      -- it may wait for its reset
      SELECT 'consumer', '', m.name, NULL, NULL, false FROM unnest(v_managed) AS m (name)
      UNION ALL
      SELECT DISTINCT 'job', '', (SELECT q.name FROM "millrace"."queues" q WHERE q.id = t.queue_id), NULL::bigint, NULL::text[], false
        FROM "millrace"."job_triggers" t WHERE t.stream_id = p_stream_id AND t."offset" < v_last AND t.consumer IS NULL
    ), page (by_tenant) AS MATERIALIZED (
      -- the offsets by tenant and type, with all of them under ''
      SELECT jsonb_object_agg(t.tenant, t.by_type) FROM (
        SELECT e.tenant, jsonb_object_agg(e.type, e.offsets) AS by_type FROM (
          SELECT coalesce(e.tenant, '') AS tenant, e.type, array_agg(e."offset") AS offsets FROM "millrace"."events" e
            WHERE e.stream_id = p_stream_id AND e."offset" = ANY (p_offsets)
            GROUP BY GROUPING SETS ((e.tenant, e.type), (e.type)) HAVING e.tenant <> '' OR grouping(e.tenant) = 1) e
          GROUP BY e.tenant) t
    ), selections AS MATERIALIZED (
      SELECT r.tenant, array_agg(r.kind) AS kinds, array_agg(r.name) AS names, array_agg(r."offset") AS places,
          CASE WHEN r.tenant = '' AND r.types IS NULL THEN p_offsets ELSE ARRAY(
            SELECT o::bigint FROM jsonb_each((SELECT p.by_tenant FROM page p) -> r.tenant) AS e (type, offsets)
              CROSS JOIN LATERAL jsonb_array_elements(e.offsets) AS o
              WHERE r.types IS NULL OR EXISTS (
                SELECT FROM unnest(r.types) AS t WHERE t = e.type OR right(t, 1) = '*' AND starts_with(e.type, left(t, -1)))
              ORDER BY 1) END AS offsets
        FROM readers r WHERE r.is_plain GROUP BY r.tenant, r.types
    ), others AS MATERIALIZED (
      -- `IS TRUE` makes it a hashed look-up instead of a join
      SELECT r.kind, r.tenant, r.name, ARRAY(SELECT o FROM unnest(u.o_offsets) AS o WHERE (o IN (SELECT unnest(p_offsets))) IS TRUE) AS offsets
        FROM readers r CROSS JOIN LATERAL "millrace"."unread_events"(p_stream_id, r.kind, r.tenant, r.name, NULL, v_first - 1, v_last) u
        WHERE NOT r.is_plain
      UNION ALL
      SELECT 'dead letters', r.tenant, r.name, ARRAY(
          SELECT o FROM unnest("millrace"."held_dead_letters"(r.name, v_first - 1, v_last, NULL)) AS o WHERE (o IN (SELECT unnest(p_offsets))) IS TRUE)
        FROM readers r WHERE p_holders AND r.kind = 'webhook' AND NOT r.is_plain
    )
    SELECT r.kind, s.tenant, r.name, s.offsets[width_bucket(r."offset", s.offsets) + 1:], r."offset"
      FROM selections s CROSS JOIN LATERAL unnest(s.kinds, s.names, s.places) AS r (kind, name, "offset")
      WHERE r."offset" < s.offsets[cardinality(s.offsets)]
    UNION ALL
    SELECT o.*, (SELECT min(r.o_offset) FROM "millrace"."find_reader"(p_stream_id, o.kind, o.tenant, o.name) r)
      FROM others o WHERE o.offsets <> '{}';
END
$$;
