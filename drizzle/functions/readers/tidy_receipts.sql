-- Checks about p_limit rows of receipts after p_position, and deletes those whose webhook or whose events are gone. After a webhook's
-- receipts come its former URLs. Returns the next position; null at the end. It waits for no lock.
--
-- It reads no block of offsets beyond the last event that was trimmed.
CREATE OR REPLACE FUNCTION "millrace"."tidy_receipts"(p_position text[], p_limit integer) RETURNS text[]
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
PLANNER (index_walk) AS $$
DECLARE
  v_id text := coalesce(p_position[1], '');
  -- the bin and id of the last row that was checked; null: the webhook is done
  v_after bigint[] := p_position[2:3];
  v_left integer := p_limit;
  v_webhook record;
  v_page record;
BEGIN
  WHILE v_left > 0 LOOP
    IF v_after[1] IS NULL THEN
      v_id := least(
        (SELECT r.webhook_id FROM "millrace"."delivery_receipts" r WHERE r.webhook_id > v_id ORDER BY r.webhook_id, r.bin LIMIT 1),
        (SELECT u.webhook_id FROM "millrace"."former_urls" u WHERE u.webhook_id > v_id ORDER BY u.webhook_id LIMIT 1));
      IF v_id IS NULL THEN
        RETURN NULL;
      END IF;
    END IF;
    SELECT w.stream_id, w.tenant, s.starts_after, greatest(s.deleted_through, s.starts_after) AS through INTO v_webhook
      FROM "millrace"."webhooks" w JOIN "millrace"."streams" s ON s.id = w.stream_id WHERE w.id = v_id;
    SELECT count(*), max(ARRAY[r.bin, r.id]) AS last, array_agg(r.row) FILTER (WHERE CASE
          WHEN v_webhook.stream_id IS NULL OR r.last_offset <= v_webhook.starts_after THEN true
          WHEN r.first_offset > v_webhook.through THEN false
          -- retention leaves gaps behind a reader that it waits for
          ELSE ((SELECT f.o_first FROM "millrace"."first_event"(v_webhook.stream_id, v_webhook.tenant, r.first_offset - 1) f)
            <= r.last_offset) IS NOT TRUE END) AS gone INTO v_page
      FROM (
        SELECT r.ctid AS row, r.bin, r.id, r.first_offset, r.last_offset FROM "millrace"."delivery_receipts" r
          WHERE r.webhook_id = v_id AND (r.bin, r.id) > (coalesce(v_after[1], -1), coalesce(v_after[2], 0))
            AND r.bin <= CASE v_webhook.through WHEN 0 THEN -1 ELSE coalesce(v_webhook.through | 65535, 9223372036854775807) END
          ORDER BY r.bin, r.id LIMIT v_left) r;
    IF v_page.gone IS NOT NULL THEN
      DELETE FROM "millrace"."delivery_receipts" r WHERE r.ctid = ANY (ARRAY(
        SELECT o.ctid FROM "millrace"."delivery_receipts" o WHERE o.ctid = ANY (v_page.gone) FOR UPDATE SKIP LOCKED));
    END IF;
    v_after := CASE WHEN v_page.count = v_left THEN v_page.last END;
    IF v_after IS NULL THEN
      PERFORM "millrace"."forget_former_urls"(v_id);
    END IF;
    v_left := v_left - greatest(v_page.count, 5);
  END LOOP;
  RETURN ARRAY[v_id] || v_after::text[];
END
$$;
