-- Returns the ids of the first p_limit ready messages of p_types (null: of any type), in the order of a claim. It starts at
-- the queue's front, if there is one (see move_front), and locks nothing. With many delayed messages, Postgres would
-- start parallel workers for the stamps, which takes far longer than the query.
CREATE OR REPLACE FUNCTION "millrace"."ready_messages"(p_queue_id integer, p_types text[], p_limit integer) RETURNS bigint[]
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET enable_bitmapscan = off SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_sort = off SET enable_incremental_sort = off
SET plan_cache_mode = force_generic_plan SET jit = off SET max_parallel_workers_per_gather = 0 AS $$
DECLARE
  v_stamp bigint;
  v_priorities integer[];
  v_ids bigint[];
BEGIN
  SELECT f.stamp, f.priorities, f.ids INTO v_stamp, v_priorities, v_ids
    FROM "millrace"."queue_fronts" f WHERE f.queue_id = p_queue_id ORDER BY f.rank LIMIT 1;
  IF NOT FOUND THEN
    v_priorities := '{-32768}';
    v_ids := '{0}';
  END IF;
  RETURN ARRAY(
    WITH span AS (SELECT * FROM unnest(v_priorities, v_priorities[2:] || 32768, v_ids) AS s (low, high, id))
    SELECT r.id FROM (
      (SELECT m.priority, m.id FROM span s
        CROSS JOIN LATERAL (
          SELECT m.priority, m.id FROM "millrace"."messages" m
            WHERE m.queue_id = p_queue_id AND m.state = 'ready'
              AND m.priority >= s.low AND m.priority < s.high AND m.id >= s.id
            ORDER BY m.priority, m.id LIMIT p_limit) m
        WHERE p_types IS NULL
        LIMIT p_limit)
      UNION
      SELECT m.priority, m.id FROM unnest(p_types) AS t (type) CROSS JOIN span s
        -- no upper end: after a range of types, the scan wouldn't stop there
        CROSS JOIN LATERAL (
          SELECT m.priority, m.id FROM "millrace"."messages" m
            WHERE m.queue_id = p_queue_id AND m.state = 'ready' AND m.type BETWEEN t.type AND t.type
              AND m.priority >= s.low AND m.id >= s.id
            ORDER BY m.type, m.priority, m.id LIMIT p_limit) m
      UNION
      SELECT m.priority, m.id FROM "millrace"."messages" m
        WHERE m.queue_id = p_queue_id AND m.stamp >= v_stamp AND m.state || '' = 'ready'
          AND (p_types IS NULL OR m.type = ANY (p_types))
    ) r
    ORDER BY r.priority, r.id LIMIT p_limit);
END
$$;
