-- On what terms retention waits for a reader (U2); null: it doesn't (see hold_kind), or the reader is gone.
--
-- While o_terms and o_place stay the same, so do the events that it holds. If only o_place changes, those after o_reach do.
CREATE OR REPLACE FUNCTION "millrace"."hold_of"(
  p_stream_id integer,
  p_kind text,
  p_tenant text,
  p_name text,
  OUT o_terms text,
  OUT o_place text,
  OUT o_reach bigint
)
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp
PLANNER (index_walk) AS $$
BEGIN
  SELECT md5(string_agg((s.retain_age_ms, s.retain_count, r.o_types, r.o_patterns)::text, '')),
      md5(string_agg((r, d.count, d.sum, a.count)::text, '')),
      max(greatest(r.o_offset, r.o_to, a.last, (SELECT max(o) FROM unnest(r.o_done) AS o)))
    INTO o_terms, o_place, o_reach
    FROM "millrace"."streams" s
    CROSS JOIN "millrace"."find_reader"(p_stream_id, p_kind, p_tenant, p_name) r
    CROSS JOIN (
      SELECT count(*), sum(d."offset") FROM (
        SELECT d."offset" FROM "millrace"."deliveries" d WHERE p_kind = 'webhook' AND d.webhook_id = p_name AND d.state <> 'dead'
          ORDER BY d.unit, d."offset" LIMIT 1000) d) d
    -- an event can be given up before the webhook has reached it
    CROSS JOIN LATERAL (
      SELECT count(*), max(a."offset") AS last FROM (
        SELECT a."offset" FROM "millrace"."deliveries" a WHERE p_kind = 'webhook' AND a.webhook_id = p_name AND a."offset" > r.o_offset
          ORDER BY a."offset" LIMIT 1000) a) a
    WHERE s.id = p_stream_id AND "millrace"."hold_kind"(p_stream_id, p_kind, p_tenant, p_name) IS NOT NULL;
END
$$;
