-- Checks about p_limit deliveries after p_position for events that are gone. It deletes their dead letters after 30 days. Their retries
-- become dead letters if the webhook is stopped, because then no worker does that. Like a seek, this publishes no `webhook.exhausted`.
-- o_position is null at the end of the table.
--
-- It only reads deliveries below a stream's first event, or among the events that retention has left for a reader.
CREATE OR REPLACE FUNCTION "millrace"."tidy_deliveries"(p_position text[], p_limit integer, OUT o_position text[], OUT o_removed integer)
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
PLANNER (index_walk) AS $$
DECLARE
  v_id text := coalesce(p_position[1], '');
  v_after bigint := p_position[2];
  v_endless CONSTANT bigint := 9223372036854775807;
  v_left integer := p_limit;
  v_webhook record;
  v_page record;
  v_count integer;
  -- each takes several statements, with its webhook locked
  v_may_give_up integer := p_limit / 10;
  v_row record;
BEGIN
  o_removed := 0;
  WHILE v_left > 0 LOOP
    IF v_after IS NULL THEN
      v_id := (SELECT d.webhook_id FROM "millrace"."deliveries" d WHERE d.webhook_id > v_id ORDER BY d.webhook_id, d."offset" LIMIT 1);
      IF v_id IS NULL THEN
        RETURN;
      END IF;
    END IF;
    SELECT w.stream_id, greatest((SELECT upper(h.offsets) FROM "millrace"."held_ranges" h WHERE h.stream_id = w.stream_id), coalesce((
        SELECT e."offset" FROM "millrace"."events" e
          WHERE e.stream_id = w.stream_id AND e."offset" > (SELECT s.starts_after FROM "millrace"."streams" s WHERE s.id = w.stream_id)
          ORDER BY e."offset" LIMIT 1), v_endless)) AS below
      INTO v_webhook FROM "millrace"."webhooks" w WHERE w.id = v_id;
    SELECT count(*), max(d."offset") AS last,
        array_agg(d."offset") FILTER (WHERE d.is_gone AND d.state = 'dead') AS dead,
        array_agg(d."offset") FILTER (WHERE d.is_gone AND d.state <> 'dead') AS waiting INTO v_page
      FROM (
        SELECT d."offset", d.state, (SELECT e."offset" FROM "millrace"."events" e WHERE e.stream_id = v_webhook.stream_id AND e."offset" = d."offset") IS NULL AS is_gone
          FROM "millrace"."deliveries" d
          WHERE d.webhook_id = v_id AND d."offset" > coalesce(v_after, -v_endless) AND d."offset" < v_webhook.below
          ORDER BY d."offset" LIMIT v_left) d;
    IF v_page.dead IS NOT NULL THEN
      DELETE FROM "millrace"."deliveries" d WHERE d.ctid = ANY (ARRAY(
        SELECT o.ctid FROM "millrace"."deliveries" o
          WHERE o.webhook_id = v_id AND o."offset" = ANY (v_page.dead) AND o.state = 'dead' AND o.updated_at < now() - interval '720 hours'
          ORDER BY o."offset" FOR UPDATE SKIP LOCKED));
      GET DIAGNOSTICS v_count = ROW_COUNT;
      o_removed := o_removed + v_count;
    END IF;
    -- an erasure locks deliveries before their webhook, so it could deadlock with this
    PERFORM FROM "millrace"."webhooks" w
      WHERE v_page.waiting IS NOT NULL AND w.id = v_id AND "millrace"."is_stopped"(w) AND (w.lease_until > now()) IS NOT TRUE
        AND (SELECT t.erasing_since FROM "millrace"."tenants" t WHERE t.name = w.tenant) IS NULL
      FOR UPDATE SKIP LOCKED;
    IF FOUND THEN
      -- `|| ''` hides the partial index of waiting deliveries, which would read all of the webhook's
      FOR v_row IN
        SELECT d."offset" FROM "millrace"."deliveries" d
          WHERE d.webhook_id = v_id AND d."offset" = ANY (v_page.waiting) AND d.state || '' <> 'dead' ORDER BY d."offset" FOR UPDATE SKIP LOCKED
      LOOP
        PERFORM "millrace"."give_up_delivery"(v_id, v_row."offset", false, 1);
        UPDATE "millrace"."deliveries" d SET last_error = 'the event was trimmed from the stream before it could be delivered',
            last_status = NULL, last_answer = NULL, answer_attempt_id = NULL
          WHERE d.webhook_id = v_id AND d."offset" = v_row."offset";
        v_may_give_up := v_may_give_up - 1;
        IF v_may_give_up <= 0 THEN
          o_position := ARRAY[v_id, v_row."offset"::text];
          RETURN;
        END IF;
      END LOOP;
    END IF;
    v_after := CASE WHEN v_page.count = v_left THEN v_page.last END;
    v_left := v_left - greatest(v_page.count, 5);
  END LOOP;
  o_position := ARRAY[v_id, v_after::text];
END
$$;
