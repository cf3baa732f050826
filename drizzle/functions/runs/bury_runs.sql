-- Records that runs of a job have become dead letters. p_deadlines and p_once are parallel to p_ids: the end of each run's
-- `finishWithinMs`, and whether its worker has started it with `atMostOnce`. bury_messages has deleted their messages and inserted
-- their dead letters in this transaction, so they are locked.
CREATE OR REPLACE FUNCTION "millrace"."bury_runs"(p_queue_id integer, p_ids bigint[], p_deadlines timestamptz[], p_once boolean[]) RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
PLANNER (index_walk) AS $$
DECLARE
  v_callers bigint[] := ARRAY(
    SELECT u.id FROM unnest(p_ids) AS u (id)
      WHERE (SELECT true FROM "millrace"."steps" s WHERE s.run_id = u.id AND s.kind IN ('call', 'callMany') LIMIT 1));
BEGIN
  INSERT INTO "millrace"."runs" (id, queue_id, state, ended_at, error, sent_at, attempts, type, key, data)
    SELECT d.id, d.queue_id, 'failed', d.died_at, d.reason, d.sent_at, d.attempts, d.type, d.key, d.data
      FROM unnest(p_ids) AS u (id) CROSS JOIN LATERAL (
        SELECT * FROM "millrace"."dead_letters" d WHERE d.id BETWEEN u.id AND u.id ORDER BY d.id LIMIT 1) d
    ON CONFLICT (id) DO UPDATE
      SET state = 'failed', ended_at = excluded.ended_at, error = excluded.error, parked = NULL, sent_at = excluded.sent_at,
          attempts = excluded.attempts, type = excluded.type, key = excluded.key, data = excluded.data;
  IF v_callers <> '{}' THEN
    INSERT INTO "millrace"."resumptions" (run_id, until, queue_id, tenant, key, dedupe_key, closed_by)
      SELECT u.id, u.deadline, p_queue_id, CASE WHEN r.hook_of IS NULL THEN r.tenant END, r.key, r.dedupe_key,
          CASE WHEN u.once THEN 'atMostOnce' END
        FROM unnest(p_ids, p_deadlines, p_once) AS u (id, deadline, once)
        CROSS JOIN LATERAL (SELECT * FROM "millrace"."runs" r WHERE r.id BETWEEN u.id AND u.id ORDER BY r.id LIMIT 1) r
        WHERE u.id = ANY (v_callers);
    -- a called run may have been retried before its caller got to fail (R25)
    p_ids := ARRAY(SELECT u.id FROM unnest(p_ids) AS u (id) WHERE u.id <> ALL ((SELECT "millrace"."resume_callers"(v_callers))::bigint[]));
  END IF;
  IF p_ids <> '{}' THEN
    PERFORM "millrace"."finish_runs"(p_ids, 'failed', (
      SELECT ARRAY(SELECT (SELECT d.headers FROM "millrace"."dead_letters" d WHERE d.id = u.id) FROM unnest(p_ids) AS u (id))
        FROM "millrace"."queues" q WHERE q.id = p_queue_id AND q.end_hook_id IS NOT NULL));
  END IF;
END
$$;
