-- Lists up to p_scan active webhooks that have an event which they haven't tried, the oldest first. o_since: when the oldest was
-- published. o_capped: there may be others.
--
-- With fewer than p_scan webhooks, or only a few for each stream, it checks each. Otherwise, it checks those that are leased, are in
-- the backlog, or have events that the backlog doesn't cover yet. If that can't tell, it also checks up to ten times p_scan others.
--
-- @param p_before only events from before then, and no webhooks whose events wait for a retry or a pause; null: all
CREATE OR REPLACE FUNCTION "millrace"."webhooks_behind"(
  p_before timestamptz, p_scan integer, OUT o_ids text[], OUT o_since timestamptz, OUT o_capped boolean)
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp
PLANNER (index_walk, no_parallel) AS $$
DECLARE
  -- looking at a stream costs as much as checking two webhooks
  v_few CONSTANT integer := greatest(p_scan, 2 * (SELECT count(*) FROM "millrace"."streams"));
  v_most CONSTANT integer := greatest(10 * p_scan, v_few);
  -- unread_events would take many seconds for all customers, and in an outage the exact number doesn't matter
  v_asked CONSTANT integer := 10000;
  v_listed CONSTANT integer := least(p_scan, 5000);
  v_checks_all boolean := NOT EXISTS (SELECT w."offset" FROM "millrace"."webhooks" w OFFSET v_few - 1);
  v_reads_all boolean := true;
  v_events integer;
  v_last jsonb;
  v_ids text[];
BEGIN
  IF NOT v_checks_all THEN
    -- With more of these events than webhooks, checking each webhook is cheaper. The statistics may know too few of those.
    SELECT least(v_most, greatest(v_few, c.reltuples)) INTO v_events FROM pg_class c WHERE c.oid = '"millrace"."webhooks"'::regclass::oid;
    SELECT u.o_last, u.o_capped INTO v_last, o_capped FROM "millrace"."unrouted_events"(coalesce(p_before, 'infinity'), v_events) u;
    IF o_capped AND v_events < v_most THEN
      v_checks_all := NOT EXISTS (SELECT w."offset" FROM "millrace"."webhooks" w OFFSET v_most);
      SELECT u.o_last, u.o_capped INTO v_last, o_capped FROM "millrace"."unrouted_events"(coalesce(p_before, 'infinity'), v_most) u
        WHERE NOT v_checks_all;
    END IF;
  END IF;
  IF v_checks_all THEN
    o_capped := false;
  ELSE
    WITH RECURSIVE lines (format) AS (
      (SELECT b.format FROM "millrace"."backlog" b ORDER BY b.format LIMIT 1)
      UNION ALL
      SELECT (SELECT b.format FROM "millrace"."backlog" b WHERE b.format > k.format ORDER BY b.format LIMIT 1) FROM lines k WHERE k.format IS NOT NULL
    )
    SELECT array_agg(b.webhook_id), o_capped OR count(*) >= p_scan INTO v_ids, o_capped
      FROM lines k CROSS JOIN LATERAL (
        SELECT b.webhook_id FROM "millrace"."backlog" b
          WHERE b.format = k.format AND b.due_at <= CASE WHEN p_before IS NULL THEN 'infinity' ELSE now() END
          ORDER BY b.due_at LIMIT p_scan) b;
    -- the backlog is incomplete until its stream has been checked
    o_capped := o_capped OR EXISTS (SELECT FROM "millrace"."routed_streams" r WHERE r.checked_at = 'epoch' AND r.through > 0);
    v_ids := v_ids || ARRAY(SELECT unnest(l.webhook_ids) FROM "millrace"."webhook_leases" l LIMIT p_scan);
    IF o_capped THEN
      o_capped := EXISTS (SELECT w."offset" FROM "millrace"."webhooks" w OFFSET v_most);
      v_checks_all := NOT o_capped;
      v_ids := v_ids || ARRAY(SELECT w.id FROM "millrace"."webhooks" w WHERE o_capped LIMIT 10 * p_scan);
    END IF;
    -- finding a webhook by an index takes about four pages
    v_reads_all := v_checks_all OR 4 * (cardinality(v_ids) + (SELECT count(*) FROM jsonb_object_keys(v_last)))
      > pg_relation_size('"millrace"."webhooks"') / 8192;
  END IF;
  WITH unrouted AS (
    SELECT split_part(l.key, ' ', 1)::integer AS stream_id, substr(l.key, strpos(l.key, ' ') + 1) AS tenant, l.value::bigint AS last
      FROM jsonb_each(v_last) l WHERE NOT v_reads_all
  ), likely AS MATERIALIZED (
    SELECT w.id, w.stream_id, w.tenant, w."offset" FROM (
        SELECT * FROM "millrace"."webhooks" w WHERE v_reads_all
          AND (v_checks_all OR w."offset" < (v_last -> concat(w.stream_id, ' ', w.tenant))::bigint OR w.id IN (SELECT unnest(v_ids)))
        UNION ALL
        (SELECT * FROM "millrace"."webhooks" w WHERE NOT v_reads_all AND w.id = ANY (v_ids) OFFSET 0)
        UNION ALL
        -- BETWEEN and ORDER BY choose the indexes
        SELECT w.* FROM unrouted u CROSS JOIN LATERAL (
            (SELECT * FROM "millrace"."webhooks" w WHERE u.tenant = '' AND w.stream_id = u.stream_id AND w.tenant IS NULL
              ORDER BY "millrace"."format_key"(w.stream_id, w.format), w.tenant OFFSET 0)
            UNION ALL
            (SELECT * FROM "millrace"."webhooks" w WHERE u.tenant <> '' AND w.stream_id = u.stream_id AND w.tenant BETWEEN u.tenant AND u.tenant
              ORDER BY w.tenant OFFSET 0)) w
          WHERE w."offset" < u.last AND w.id NOT IN (SELECT unnest(v_ids))) w
      WHERE "millrace"."is_active"(w) AND (p_before IS NULL OR "millrace"."takes_events"(w)) LIMIT 2 * v_most
  ), behind AS MATERIALIZED (
    SELECT w.*, f.o_first FROM likely w CROSS JOIN LATERAL "millrace"."first_event"(w.stream_id, w.tenant, w."offset") f
      ORDER BY f.o_first LIMIT v_asked
  )
  SELECT coalesce(array_agg(b.id ORDER BY b.since, b.o_first), '{}'), min(b.since),
      o_capped OR count(*) = v_listed OR (SELECT count(*) FROM likely) = 2 * v_most OR (SELECT count(*) FROM behind) = v_asked
    INTO o_ids, o_since, o_capped FROM (
      SELECT b.id, b.o_first, u.o_untried_since AS since
        FROM behind b CROSS JOIN LATERAL "millrace"."unread_events"(b.stream_id, 'webhook', coalesce(b.tenant, ''), b.id, 1) u
        WHERE u.o_untried_since < coalesce(p_before, 'infinity') AND (p_before IS NULL
          OR (SELECT e.published_at FROM "millrace"."events" e WHERE e.stream_id = b.stream_id AND e."offset" = b.o_first) < p_before)
        LIMIT v_listed) b;
END
$$;
