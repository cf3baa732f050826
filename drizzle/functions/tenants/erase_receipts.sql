-- For an erasure: takes events out of the receipts of some webhooks. It locks rows in the order of their key, before the caller
-- locks the webhooks.
CREATE OR REPLACE FUNCTION "millrace"."erase_receipts"(p_ids text[], p_offsets bigint[]) RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
PLANNER (cached_plan, index_scans, nested_loops) SET enable_sort = on SET enable_nestloop = on AS $$
DECLARE
  v_bins CONSTANT bigint[] := ARRAY(SELECT DISTINCT unnest("millrace"."receipt_bins"(o)) FROM unnest(p_offsets) AS o);
  v_found record;
  v_row record;
  v_left text[];
BEGIN
  FOR v_found IN
    -- sorted apart: to take the order from the index, Postgres 14 would read all bins
    SELECT * FROM (
      SELECT r.webhook_id, r.bin, r.id FROM "millrace"."delivery_receipts" r
        WHERE r.webhook_id = ANY (p_ids) AND r.bin = ANY (v_bins)
          AND EXISTS (SELECT FROM unnest(p_offsets) AS o WHERE o BETWEEN r.first_offset AND r.last_offset OFFSET 0) OFFSET 0) r
      ORDER BY r.webhook_id, r.bin, r.id
  LOOP
    SELECT r.ctid AS row, r.count, r.entries INTO v_row FROM "millrace"."delivery_receipts" r
      WHERE r.webhook_id = v_found.webhook_id AND r.bin = v_found.bin AND r.id = v_found.id FOR UPDATE;
    CONTINUE WHEN NOT FOUND;
    v_left := ARRAY(SELECT e FROM unnest(string_to_array(btrim(v_row.entries, '[]'), '],[')) AS e
      WHERE split_part(e, ',', 1)::bigint NOT IN (SELECT unnest(p_offsets)));
    IF v_left = '{}' THEN
      DELETE FROM "millrace"."delivery_receipts" r WHERE r.ctid = v_row.row;
    ELSIF cardinality(v_left) < v_row.count THEN
      UPDATE "millrace"."delivery_receipts" r SET count = cardinality(v_left), entries = '[[' || array_to_string(v_left, '],[') || ']]'
        WHERE r.ctid = v_row.row;
    END IF;
  END LOOP;
END
$$;
