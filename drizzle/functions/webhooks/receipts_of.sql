-- The receipts of one event at one webhook, oldest first. They outlast a trimmed event until the next scan, so the caller checks
-- that the event exists. Entries are searched as text, which is faster than unpacking them.
CREATE OR REPLACE FUNCTION "millrace"."receipts_of"(p_webhook_id text, p_offset bigint)
RETURNS TABLE (o_at timestamptz, o_status integer, o_attempt integer, o_url text)
LANGUAGE plpgsql STABLE ROWS 1 SET search_path = pg_catalog, pg_temp
PLANNER (cached_plan, index_scans, nested_loops, no_parallel) SET enable_sort = on SET enable_nestloop = on AS $$
BEGIN
  RETURN QUERY
    SELECT r.at - split_part(split_part(e.rest, ']', 1), ',', 3)::double precision * interval '1 millisecond',
        split_part(e.rest, ',', 1)::integer, coalesce(r.attempt, 1), coalesce(
          (SELECT u.url FROM "millrace"."former_urls" u
            WHERE u.webhook_id = p_webhook_id AND u.last_version >= r.version ORDER BY u.last_version LIMIT 1),
          (SELECT w.url FROM "millrace"."webhooks" w WHERE w.id = p_webhook_id))
      FROM "millrace"."delivery_receipts" r
      CROSS JOIN LATERAL unnest((string_to_array(r.entries, '[' || p_offset::text || ','))[2:]) AS e (rest)
      WHERE r.webhook_id = p_webhook_id AND r.bin = ANY ("millrace"."receipt_bins"(p_offset))
        AND p_offset BETWEEN r.first_offset AND r.last_offset
      ORDER BY r.id, 1;
END
$$;
