-- Decides which endpoints of an import get a webhook. The arrays are parallel, and o_place counts from 1. An endpoint
-- without a URL is invalid, and is only looked up.
--
-- With p_hold, other imports to the stream wait until the caller commits, and then find what it has inserted. A look-up in
-- the caller's own statement couldn't, because its snapshot is from before the wait.
--
-- p_most: the endpoints are those of one customer, who can have this many unless it has its own limit, and learns nothing about others.
--
-- o_verdict is the first of these that applies:
-- - 'refused': the tenant can't get a webhook, see o_refusal
-- - 'for all': o_other has the endpoint's id and no tenant
-- - 'exists': o_own is its webhook, and o_other may be a second one
-- - 'invalid'
-- - 'twin': o_other has its id and URL, and another tenant
-- - 'ahead': it starts beyond the last offset
-- - 'full'
-- - 'new'
CREATE OR REPLACE FUNCTION "millrace"."check_imports"(
  p_stream_id integer,
  p_ids text[],
  p_tenants text[],
  p_urls text[],
  p_shared boolean[],
  p_starts bigint[],
  p_most integer,
  p_hold boolean
)
RETURNS TABLE (o_place integer, o_verdict text, o_suspended boolean, o_refusal jsonb, o_own text, o_other text)
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
PLANNER (cached_plan, index_scans) AS $$
DECLARE
  v_last CONSTANT bigint := "millrace"."last_offset"();
  v_room integer;
  v_states jsonb;
BEGIN
  IF p_hold THEN
    IF current_setting('transaction_isolation') NOT IN ('read committed', 'read uncommitted') THEN
      RAISE EXCEPTION 'webhooks are imported at READ COMMITTED only' USING ERRCODE = 'MR001';
    END IF;
    PERFORM pg_advisory_xact_lock(hashtextextended('"millrace".imports', p_stream_id));
  END IF;
  IF p_most IS NOT NULL THEN
    SELECT q.o_max - q.o_used INTO v_room FROM "millrace"."webhook_quota"(p_stream_id, p_tenants[1], p_most, p_hold) q;
  END IF;
  v_states := "millrace"."hold_tenants"(ARRAY(
    SELECT DISTINCT g.tenant FROM unnest(p_tenants, p_urls) AS g (tenant, url)
      WHERE g.tenant IS NOT NULL AND g.url IS NOT NULL), p_hold);
  RETURN QUERY
  WITH judged AS MATERIALIZED (
    SELECT g.place, v_states -> g.tenant AS state, coalesce(f.own, f.alias) AS own,
        coalesce(f.for_all, f.twin, CASE WHEN f.own IS NOT NULL AND g.tenant IS NOT NULL THEN f.alias END) AS other, CASE
          WHEN jsonb_typeof(v_states -> g.tenant) = 'object' THEN 'refused'
          WHEN f.for_all IS NOT NULL THEN 'for all'
          WHEN coalesce(f.own, f.alias) IS NOT NULL THEN 'exists'
          WHEN g.url IS NULL THEN 'invalid'
          WHEN f.twin IS NOT NULL AND NOT g.shared THEN 'twin'
          WHEN g.start > v_last THEN 'ahead'
          ELSE 'new' END AS verdict
      FROM unnest(p_ids, p_tenants, p_urls, p_shared, p_starts) WITH ORDINALITY AS g (id, tenant, url, shared, start, place)
      CROSS JOIN LATERAL (
        SELECT min(w.id) FILTER (WHERE w.tenant IS NOT DISTINCT FROM g.tenant AND s.id = g.id) AS own,
            min(w.id) FILTER (WHERE w.tenant IS NOT DISTINCT FROM g.tenant AND s.id <> g.id) AS alias,
            min(w.id) FILTER (WHERE w.tenant IS NULL AND g.tenant IS NOT NULL) AS for_all,
            min(w.id) FILTER (WHERE w.tenant <> coalesce(g.tenant, '') AND w.url = g.url) AS twin
          -- for an endpoint without an id, earlier releases stored one of the last three
          FROM unnest(CASE WHEN g.id ^@ 'svix:url:' OR g.id ^@ 'outpost:url:'
            THEN ARRAY[g.id, split_part(g.id, ':', 1) || ':', split_part(g.id, ':', 1) || ':undefined',
              split_part(g.id, ':', 1) || ':null']
            -- `millrace import` puts svix: before an id without --table, and the same file may be imported with it
            WHEN g.id ^@ 'svix:' THEN ARRAY[g.id, substr(g.id, 6)]
            ELSE ARRAY[g.id, 'svix:' || g.id] END) AS s (id)
          CROSS JOIN LATERAL (
            (SELECT w.id, w.stream_id, w.tenant, w.url, w.metadata FROM "millrace"."webhooks" w
              WHERE strpos(w.metadata::text, '"importedFrom"') > 0
                AND hashtextextended(w.metadata ->> 'importedFrom', w.stream_id) = hashtextextended(s.id, p_stream_id)
                AND w.tenant = g.tenant OFFSET 0)
            UNION ALL
            -- Those without a tenant come first. An id that many tenants use is only unique within each, so a few will do.
            (SELECT w.id, w.stream_id, w.tenant, w.url, w.metadata FROM "millrace"."webhooks" w
              WHERE strpos(w.metadata::text, '"importedFrom"') > 0
                AND hashtextextended(w.metadata ->> 'importedFrom', w.stream_id) = hashtextextended(s.id, p_stream_id)
                AND p_most IS NULL
              ORDER BY w.tenant DESC LIMIT 20)) w
          WHERE w.stream_id = p_stream_id AND w.metadata ->> 'importedFrom' = s.id AND (s.id = g.id OR w.url = g.url)) f)
  SELECT j.place::integer,
      CASE WHEN j.verdict = 'new' AND count(*) FILTER (WHERE j.verdict = 'new') OVER (ORDER BY j.place) > v_room
        THEN 'full' ELSE j.verdict END,
      coalesce(j.state = '"suspended"', false), CASE WHEN j.verdict = 'refused' THEN j.state END, j.own, j.other
    FROM judged j;
END
$$;
