-- Starts to erase single events: it deletes them and their deliveries, and leaves the rest to sweep_erased. They may be gone
-- already. It ignores offsets that an event can still get. o_delivering has the webhooks that may be sending one, at most 100.
--
-- It runs with its owner's privileges, like append, because events can only be deleted by such functions.
CREATE OR REPLACE FUNCTION "millrace"."begin_event_erasure"(p_stream text, p_offsets bigint[], OUT o_events integer, OUT o_delivering text[])
LANGUAGE plpgsql VOLATILE SECURITY DEFINER SET search_path = pg_catalog, pg_temp
PLANNER (no_jit) SET enable_seqscan = off SET plan_cache_mode = force_custom_plan AS $$
DECLARE
  v_stream_id integer;
  v_horizon bigint;
  v_offsets bigint[];
  v_stored bigint[];
  v_gone bigint[];
  v_ids text[] := '{}';
BEGIN
  PERFORM "millrace"."assert_caller"('"millrace"."begin_event_erasure"');
  SELECT s.id INTO v_stream_id FROM "millrace"."streams" s WHERE s.name = p_stream;
  IF NOT FOUND THEN
    RETURN;
  END IF;
  SELECT h.o_horizon INTO v_horizon FROM "millrace"."horizon"(v_stream_id) h;
  v_stored := ARRAY(SELECT e."offset" FROM "millrace"."events" e WHERE e.stream_id = v_stream_id AND e."offset" = ANY (p_offsets));
  v_offsets := ARRAY(SELECT o FROM unnest(p_offsets) AS o WHERE o <= v_horizon UNION SELECT unnest(v_stored));

  -- Nothing says whose an event was once it is gone, so this reads the log of each of the stream's webhooks.
  v_gone := ARRAY(SELECT unnest(v_offsets) EXCEPT SELECT unnest(v_stored) EXCEPT SELECT e."offset" FROM "millrace"."erased_events" e
    WHERE e.stream_id = v_stream_id AND e."offset" = ANY (v_offsets) AND e.webhook_ids IS NOT NULL);
  IF v_gone <> '{}' THEN
    v_ids := ARRAY(
      SELECT w.id FROM "millrace"."webhooks" w
        WHERE w.stream_id = v_stream_id AND w.tenant IS NOT NULL AND (w.lease_until > clock_timestamp()
          OR EXISTS (SELECT FROM "millrace"."deliveries" d WHERE d.webhook_id = w.id AND d."offset" = ANY (v_gone) OFFSET 0)
          OR EXISTS (SELECT FROM "millrace"."attempts" a WHERE a.webhook_id = w.id AND a."offset" = ANY (v_gone) OFFSET 0)
          OR EXISTS (SELECT FROM "millrace"."delivery_receipts" r WHERE r.webhook_id = w.id
            AND r.bin = ANY (ARRAY(SELECT DISTINCT unnest("millrace"."receipt_bins"(o)) FROM unnest(v_gone) AS o))
            AND EXISTS (SELECT FROM unnest(v_gone) AS o WHERE o BETWEEN r.first_offset AND r.last_offset OFFSET 0) OFFSET 0)
          OR EXISTS (SELECT FROM "millrace"."sent_requests" r WHERE r.webhook_id = w.id AND r."offset" = ANY (v_gone) OFFSET 0)));
  END IF;
  WITH noted AS (
    INSERT INTO "millrace"."erased_events" AS n (stream_id, "offset", due_at, notices_through, webhook_ids)
      SELECT v_stream_id, o, 'epoch', o, CASE WHEN o = ANY (v_gone) THEN v_ids ELSE ARRAY(
          SELECT w.id FROM "millrace"."webhooks" w WHERE w.stream_id = v_stream_id
            AND w.tenant = (SELECT e.tenant FROM "millrace"."events" e WHERE e.stream_id = v_stream_id AND e."offset" = o)) END
        FROM unnest(v_offsets) AS o ORDER BY o
      ON CONFLICT (stream_id, "offset") DO UPDATE SET due_at = excluded.due_at, last = false,
        notices_through = coalesce(n.notices_through, excluded.notices_through), webhook_ids = coalesce(n.webhook_ids, excluded.webhook_ids)
      RETURNING n.webhook_ids
  )
  SELECT ARRAY(SELECT DISTINCT unnest(n.webhook_ids) FROM noted n) INTO v_ids;

  o_delivering := ARRAY(
    SELECT w.id FROM "millrace"."webhooks" w
      WHERE w.id = ANY (v_ids || ARRAY(SELECT a.id FROM "millrace"."webhooks" a WHERE a.stream_id = v_stream_id AND a.tenant IS NULL))
        AND w.lease_until > clock_timestamp() AND (w."offset" < (SELECT max(o) FROM unnest(v_offsets) AS o)
          OR EXISTS (SELECT FROM "millrace"."deliveries" d WHERE d.webhook_id = w.id AND d."offset" = ANY (v_offsets) OFFSET 0))
      LIMIT 100);
  PERFORM "millrace"."forget_deliveries_to"(v_stream_id, v_offsets, v_ids);
  DELETE FROM "millrace"."events" e WHERE e.stream_id = v_stream_id AND e."offset" = ANY (v_stored);
  GET DIAGNOSTICS o_events = ROW_COUNT;
  DELETE FROM "millrace"."webhook_changes" c WHERE p_stream = 'millrace.audit' AND c."offset" = ANY (v_stored);
  -- waits for whoever has read them and is creating their runs, so that the next step finds those
  PERFORM FROM "millrace"."job_triggers" t
    WHERE t.stream_id = v_stream_id AND t.consumer IS NULL AND t."offset" < (SELECT max(o) FROM unnest(v_stored) AS o)
    ORDER BY t.queue_id, t.cancels FOR SHARE;
  DELETE FROM "millrace"."cancellations" c WHERE c."offset" = ANY (v_stored)
    AND c.queue_id = ANY (ARRAY(SELECT t.queue_id FROM "millrace"."job_triggers" t WHERE t.stream_id = v_stream_id AND t.cancels));
  -- if the caller doesn't finish, housekeeping continues within a minute
  PERFORM "millrace"."wake_stream"(s.id) FROM "millrace"."streams" s WHERE s.name = 'millrace.webhooks';
END
$$;

REVOKE ALL ON FUNCTION "millrace"."begin_event_erasure"(text, bigint[]) FROM PUBLIC;
