-- Lists the webhooks that may have had work due since p_before: up to p_scan with an event, and for each format as many with a retry.
-- o_capped: there may be others.
CREATE OR REPLACE FUNCTION "millrace"."overdue_webhooks"(p_before timestamptz, p_scan integer, OUT o_ids text[], OUT o_capped boolean)
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp
PLANNER (index_walk) AS $$
BEGIN
  SELECT b.o_ids || r.o_ids, b.o_capped OR r.o_capped INTO o_ids, o_capped
    FROM "millrace"."webhooks_behind"(p_before, p_scan) b, "millrace"."overdue_retries"(p_before, p_scan) r;
END
$$;
