-- The receipts that one page of a webhook's log looks at, so that it costs the same however long the history is. With p_offset, those
-- are the rows that may have that event. Otherwise they are the newest before p_before, and without that, none. They have every
-- delivery that has ended since o_edge; null: nothing is older.
--
-- A delivery ends before its row is written, but after the flush before the previous one. So two flushes after p_before can have some.
CREATE OR REPLACE FUNCTION "millrace"."receipt_page"(
  p_webhook_id text, p_offset bigint, p_before timestamptz, OUT o_rows "millrace"."delivery_receipts"[], OUT o_edge timestamptz)
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp
PLANNER (index_walk, no_parallel) AS $$
DECLARE
  v_enough CONSTANT integer := 500;
  -- the time of the flush that fills the page
  v_filled_at timestamptz;
  v_through timestamptz;
BEGIN
  IF p_offset IS NOT NULL THEN
    o_rows := ARRAY(SELECT r FROM "millrace"."delivery_receipts" r
      WHERE r.webhook_id = p_webhook_id AND r.bin = ANY ("millrace"."receipt_bins"(p_offset))
        AND p_offset BETWEEN r.first_offset AND r.last_offset);
  ELSIF p_before IS NOT NULL THEN
    SELECT n.at INTO v_filled_at FROM (
        SELECT r.at, sum(r.count) OVER (ORDER BY r.at DESC ROWS UNBOUNDED PRECEDING) AS seen FROM "millrace"."delivery_receipts" r
          WHERE r.webhook_id = p_webhook_id AND r.count > 0 AND r.at < p_before) n
      WHERE n.seen >= v_enough LIMIT 1;
    SELECT r.at INTO o_edge FROM "millrace"."delivery_receipts" r
      WHERE r.webhook_id = p_webhook_id AND r.count > 0 AND r.at < v_filled_at ORDER BY r.at DESC LIMIT 1;
    SELECT r.at INTO v_through FROM "millrace"."delivery_receipts" r
      WHERE r.webhook_id = p_webhook_id AND r.count > 0 AND r.at > (
        SELECT n.at FROM "millrace"."delivery_receipts" n
          WHERE n.webhook_id = p_webhook_id AND n.count > 0 AND n.at >= p_before ORDER BY n.at LIMIT 1)
      ORDER BY r.at LIMIT 1;
    o_rows := ARRAY(SELECT r FROM "millrace"."delivery_receipts" r
      WHERE r.webhook_id = p_webhook_id AND r.count > 0 AND r.at BETWEEN coalesce(o_edge, '-infinity') AND coalesce(v_through, 'infinity')
      ORDER BY r.at);
  END IF;
END
$$;
