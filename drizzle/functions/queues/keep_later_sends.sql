-- Keeps events from replacing the runs that were sent after them (Q13). If such a run has an event's dedupe key, this moves the key's
-- `event_offset` past the event, which replace_messages respects. Returns whether it has found any. The arrays are parallel.
--
-- A send that has started may have run before the event's transaction committed, and missed what that wrote. So it only counts if the
-- event had a run when it was sent, which proves the commit.
--
-- It doesn't see a send that is uncommitted, unless the caller has locked the rows of the keys.
CREATE OR REPLACE FUNCTION "millrace"."keep_later_sends"(p_queue_id integer, p_keys text[], p_offsets bigint[]) RETURNS boolean
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
PLANNER (index_walk) AS $$
DECLARE
  v_send record;
  v_found boolean := false;
BEGIN
  FOR v_send IN
    SELECT u.key, u."offset", k.id FROM unnest(p_keys, p_offsets) AS u (key, "offset")
      CROSS JOIN LATERAL (
        SELECT k.message_id AS id FROM "millrace"."dedupe_keys" k WHERE k.queue_id = p_queue_id AND k.key = u.key OFFSET 0) k
      WHERE u."offset" > 0 AND (SELECT n.run_id FROM "millrace"."run_events" n WHERE n.run_id = k.id) IS NULL
  LOOP
    CONTINUE WHEN NOT EXISTS (
      SELECT FROM "millrace"."job_triggers" t
        LEFT JOIN "millrace"."messages" m ON m.id = v_send.id
        WHERE t.queue_id = p_queue_id AND NOT t.cancels AND (
          m.state <> 'done' AND NOT "millrace"."has_started"(m.attempts, m.lapses, m.last_error, m.headers) AND m.sent_at > (
            SELECT e.published_at FROM "millrace"."events" e WHERE e.stream_id = t.stream_id AND e."offset" = v_send."offset")
          OR EXISTS (
            SELECT FROM "millrace"."run_events" n
              LEFT JOIN "millrace"."messages" o ON o.id = n.run_id LEFT JOIN "millrace"."runs" r ON r.id = n.run_id
              WHERE n.stream_id = t.stream_id AND n."offset" = v_send."offset" AND coalesce(o.queue_id, r.queue_id) = p_queue_id
                -- after the longest wait, a send gets the id of an earlier one
                AND (v_send.id > n.run_id OR coalesce(o.sent_at, r.sent_at)
                  < coalesce(m.sent_at, (SELECT s.sent_at FROM "millrace"."runs" s WHERE s.id = v_send.id)))
                -- the key of a send that is under way names a run that doesn't exist yet
                AND coalesce(m.id, (SELECT s.id FROM "millrace"."runs" s WHERE s.id = v_send.id)) IS NOT NULL
              OFFSET 0)));
    UPDATE "millrace"."dedupe_keys" k SET event_offset = greatest(k.event_offset, v_send."offset" + 1)
      WHERE k.queue_id = p_queue_id AND k.key = v_send.key;
    v_found := true;
  END LOOP;
  RETURN v_found;
END
$$;
