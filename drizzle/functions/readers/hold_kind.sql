-- How long retention waits for a reader (U2): 'endless', 'limited' (see hold_ends_at) or null, not at all. It always waits for jobs (J3),
-- for the consumers that Millrace runs, and for webhooks whose format is missing (W11). It never waits for the consumers of tenants, so
-- that customers can't fill the operator's disk. Dead letters count as 'endless', because each lets go by itself (see held_dead_letters).
CREATE OR REPLACE FUNCTION "millrace"."hold_kind"(p_stream_id integer, p_kind text, p_tenant text, p_name text) RETURNS text
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp
PLANNER (index_walk) AS $$
BEGIN
  RETURN (
    SELECT CASE
        WHEN p_kind = 'consumer' AND p_tenant <> '' THEN NULL
        WHEN p_kind = 'job' OR s.keep_unread THEN 'endless'
        WHEN p_kind = 'dead letters' THEN CASE WHEN NOT s.drops_unread THEN 'endless' END
        WHEN p_kind = 'consumer' THEN CASE
          WHEN EXISTS (SELECT FROM "millrace"."managed_consumer"(p_stream_id, p_name)) THEN 'endless'
          WHEN NOT s.drops_unread THEN 'limited' END
        ELSE (
          SELECT CASE
              WHEN NOT "millrace"."is_stopped"(w) AND "millrace"."format_key"(w.stream_id, w.format) <> '' AND (
                SELECT f.o_is_kept FROM "millrace"."formats_in_use"() f WHERE f.o_stream_id = p_stream_id AND f.o_name = w.format) THEN 'endless'
              WHEN NOT s.drops_unread AND w.state <> 'disabled' THEN 'limited' END
            FROM "millrace"."webhooks" w WHERE w.id = p_name) END
      FROM "millrace"."streams" s WHERE s.id = p_stream_id);
END
$$;
