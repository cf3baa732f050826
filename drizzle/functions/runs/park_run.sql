-- Ends the lease of a run until the first of the steps p_names is due, and gives its attempt back (R6). If none has a
-- time, the message is delayed without one. Returns its key, which the caller has to release. save_steps has locked the message, and
-- checked its lease.
--
-- A run that was replaced meanwhile doesn't wait, or it would keep its key from the newer one: the next claim cancels it.
CREATE OR REPLACE FUNCTION "millrace"."park_run"(p_id bigint, p_names text[]) RETURNS text
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
PLANNER (index_walk) AS $$
DECLARE
  v_due_at timestamptz;
  v_key text;
  v_is_replaced boolean;
BEGIN
  SELECT s.due_at INTO v_due_at FROM "millrace"."steps" s
    WHERE s.run_id = p_id AND s.position IS NULL AND s.name = ANY (p_names) ORDER BY s.due_at LIMIT 1;
  UPDATE "millrace"."runs" r SET parked = true WHERE r.id = p_id
    RETURNING r.dedupe_key IS NOT NULL
      AND (SELECT k.key FROM "millrace"."dedupe_keys" k WHERE k.queue_id = r.queue_id AND k.key = E'\n' || p_id) IS NOT NULL
    INTO v_is_replaced;
  UPDATE "millrace"."messages" m
    SET state = CASE WHEN v_is_replaced THEN 'ready' ELSE 'delayed' END, due_at = CASE WHEN v_is_replaced IS NOT TRUE THEN v_due_at END,
      lease_token = NULL, attempts = m.attempts - 1,
      -- this attempt hasn't crashed, and a poll that snoozes for weeks must not collect the crashes of others (Q8)
      lapses = NULL,
      -- the code has seen all steps that have ended: see src/work/steps/replay-mark.ts
      headers = (m.headers::jsonb || jsonb_build_object('millrace-reached', (SELECT l.o_position::text FROM "millrace"."last_step"(p_id) l)))::json
    WHERE m.id = p_id RETURNING m.key INTO v_key;
  RETURN v_key;
END
$$;
