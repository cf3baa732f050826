-- Of the messages that a claim has locked, returns those that can be claimed now. The others are marked as blocked,
-- together with further messages of their keys near the front of the queue. If another transaction is working on a
-- key, its messages are left alone. It only tries the locks of the keys, and the later phases of the claim rely on those that it gets.
CREATE OR REPLACE FUNCTION "millrace"."admit_in_key_order"(
  p_queue_id integer,
  p_ids bigint[],
  OUT o_admitted bigint[],
  OUT o_contended text[],
  OUT o_parked boolean
)
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
PLANNER (index_walk) AS $$
DECLARE
  v_locked text[];
  v_is_changing boolean;
BEGIN
  WITH tried AS MATERIALIZED (
    SELECT d.key, pg_try_advisory_xact_lock("millrace"."key_lock"(p_queue_id, d.key)) AS got
      FROM (SELECT DISTINCT m.key FROM "millrace"."messages" m WHERE m.id = ANY (p_ids) AND m.key IS NOT NULL) d
  )
  SELECT array_agg(t.key) FILTER (WHERE t.got), array_agg(t.key) FILTER (WHERE NOT t.got)
    INTO v_locked, o_contended FROM tried t;

  -- A new statement, so that it sees what the previous holders of the locks have committed.
  WITH head AS MATERIALIZED (
    SELECT h.o_id AS id FROM unnest(v_locked) AS u (key) CROSS JOIN LATERAL "millrace"."head_of_key"(p_queue_id, u.key) h
      WHERE (SELECT l.o_count FROM "millrace"."leased_of_key"(p_queue_id, u.key) l) = 0
  )
  SELECT array_agg(c.id) FILTER (WHERE c.admitted), bool_or(NOT c.admitted AND c.key = ANY (v_locked)) IS TRUE
    INTO o_admitted, o_parked
    FROM (
      SELECT m.id, m.key, m.key IS NULL OR m.id IN (SELECT head.id FROM head) AS admitted
        FROM "millrace"."messages" m WHERE m.id = ANY (p_ids) OFFSET 0
    ) c;
  IF o_parked AND NOT "millrace"."may_block"(p_queue_id) THEN
    o_contended := o_contended || v_locked;
    o_parked := false;
  END IF;
  IF NOT o_parked THEN
    RETURN;
  END IF;
  -- If the order is just being dropped, apply_key_rules wouldn't see what we block, and the first message may sleep for days.
  v_is_changing := NOT pg_try_advisory_xact_lock_shared("millrace"."key_lock"(p_queue_id, E'\nrates'));
  IF v_is_changing OR (SELECT q.key_order FROM "millrace"."queues" q WHERE q.id = p_queue_id) IS FALSE THEN
    o_contended := o_contended || v_locked;
    o_parked := false;
    RETURN;
  END IF;
  PERFORM "millrace"."block_keys"(p_queue_id, v_locked, p_ids, o_admitted);
  -- The claim hasn't leased the admitted messages yet, so their keys look free here. That's fine: their first
  -- message is the admitted one, which isn't blocked.
  PERFORM "millrace"."unblock_heads"(p_queue_id, v_locked);
END
$$;
