-- The one definition of unread (U1): an event is unread by a reader if it is stored, matches the reader's tenant and types, and the
-- reader isn't done with it. A webhook is done with a dead letter, but not with a delivery that waits for a retry.
--
-- o_offsets has the first p_limit unread events in order, and o_since says when the first was published. o_untried and
-- o_untried_since are about the first one whose delivery hasn't failed or been blocked.
--
-- With a limit, the search is limited too, and what it doesn't reach counts as unread. Without one, pass a short range.
CREATE OR REPLACE FUNCTION "millrace"."unread_events"(
  p_stream_id integer,
  p_kind text,
  p_tenant text,
  p_name text,
  p_limit bigint,
  p_after bigint DEFAULT 0,
  p_through bigint DEFAULT 9223372036854775807,
  OUT o_offsets bigint[],
  OUT o_since timestamptz,
  OUT o_untried bigint,
  OUT o_untried_since timestamptz
)
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp
PLANNER (index_walk) AS $$
DECLARE
  v_searched CONSTANT bigint := CASE WHEN p_limit IS NOT NULL THEN greatest(p_limit, 10000) END;
  v_reader record;
  v_after bigint;
  v_failed bigint[];
  v_more bigint[];
BEGIN
  o_offsets := '{}';
  FOR v_reader IN SELECT * FROM "millrace"."find_reader"(p_stream_id, p_kind, p_tenant, p_name) LOOP
    v_after := greatest(p_after, v_reader.o_offset, (SELECT s.starts_after FROM "millrace"."streams" s WHERE s.id = p_stream_id));
    v_failed := ARRAY(
      SELECT d."offset" FROM "millrace"."deliveries" d
        WHERE p_kind = 'webhook' AND d.webhook_id = p_name AND d."offset" > v_after AND d."offset" <= p_through
        ORDER BY d."offset" LIMIT CASE WHEN p_limit IS NOT NULL THEN 500 END);
    -- Up to here, the indexes are enough. Only a reader with types needs the rows.
    v_more := ARRAY(
      SELECT e."offset" FROM (
        SELECT e."offset", row_number() OVER (ROWS UNBOUNDED PRECEDING) AS place FROM (
          (SELECT e."offset" FROM "millrace"."events" e
            WHERE p_tenant = '' AND e.stream_id = p_stream_id AND e."offset" > v_after AND e."offset" <= p_through
            ORDER BY e."offset")
          UNION ALL
          -- ANY and ORDER BY choose the index of tenants
          (SELECT e."offset" FROM "millrace"."events" e
            WHERE p_tenant <> '' AND e.tenant = ANY (ARRAY[p_tenant]) AND e.stream_id = p_stream_id
              AND e."offset" > v_after AND e."offset" <= p_through
            ORDER BY e.tenant, e."offset")) e) e
        WHERE (e."offset" <= v_reader.o_to AND e."offset" <> ALL (v_reader.o_open)) IS NOT TRUE
          AND (e."offset" IN (SELECT unnest(v_reader.o_done || v_failed))) IS NOT TRUE
          AND CASE WHEN v_reader.o_types IS NULL OR e.place > v_searched THEN true ELSE (
            SELECT t.type = ANY (v_reader.o_types) OR t.type LIKE ANY (v_reader.o_patterns) FROM "millrace"."events" t
              WHERE t.stream_id = p_stream_id AND t."offset" = e."offset") END
        LIMIT p_limit);
    o_untried := least(o_untried, v_more[1]);
    IF o_offsets = '{}' THEN
      o_offsets := v_more;
    ELSE
      o_offsets := ARRAY(SELECT DISTINCT o FROM unnest(o_offsets || v_more) AS o ORDER BY o LIMIT p_limit);
    END IF;
  END LOOP;
  IF p_kind = 'webhook' THEN
    v_more := ARRAY(
      SELECT d."offset" FROM (
        SELECT d."offset" FROM (
          (SELECT d."offset" FROM "millrace"."deliveries" d
            WHERE p_limit IS NULL AND d.webhook_id = p_name AND d."offset" > p_after AND d."offset" <= p_through AND d.state || '' <> 'dead'
            ORDER BY d."offset")
          UNION ALL
          -- this index has no dead letters to pass
          (SELECT d."offset" FROM "millrace"."deliveries" d
            WHERE p_limit IS NOT NULL AND d.webhook_id = p_name AND d.state <> 'dead'
            ORDER BY d.unit, d."offset" LIMIT greatest(p_limit, 1000))) d
          WHERE d."offset" > p_after AND d."offset" <= p_through ORDER BY d."offset" OFFSET 0) d
        WHERE (SELECT true FROM "millrace"."events" e WHERE e.stream_id = p_stream_id AND e."offset" = d."offset")
        LIMIT p_limit);
    IF v_more <> '{}' THEN
      o_offsets := ARRAY(SELECT DISTINCT o FROM unnest(o_offsets || v_more) AS o ORDER BY o LIMIT p_limit);
    END IF;
  END IF;
  IF o_offsets <> '{}' THEN
    o_since := (SELECT e.published_at FROM "millrace"."events" e WHERE e.stream_id = p_stream_id AND e."offset" = o_offsets[1]);
    o_untried_since := CASE WHEN o_untried = o_offsets[1] THEN o_since ELSE (
      SELECT e.published_at FROM "millrace"."events" e WHERE e.stream_id = p_stream_id AND e."offset" = o_untried) END;
  END IF;
END
$$;
