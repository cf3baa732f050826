-- Of the messages that a claim can take, deletes those that were replaced during an earlier attempt (see replace_messages), and
-- returns the others. The claim has locked these messages and their keys, so this doesn't wait for the runs that end with them
-- (test/work/steps/locked-child.test.ts). It is only called if a message has a stamp, which each gets when it returns from an attempt.
CREATE OR REPLACE FUNCTION "millrace"."drop_replaced"(p_queue text, p_queue_id integer, p_ids bigint[]) RETURNS bigint[]
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
PLANNER (index_walk) AS $$
DECLARE
  v_kept bigint[];
  v_replaced bigint[];
BEGIN
  SELECT array_agg(u.id) FILTER (WHERE k.key IS NULL), array_agg(u.id) FILTER (WHERE k.key IS NOT NULL)
    INTO v_kept, v_replaced
    FROM unnest(p_ids) AS u (id)
    LEFT JOIN LATERAL (
      SELECT k.key FROM "millrace"."dedupe_keys" k WHERE k.queue_id = p_queue_id AND k.key = E'\n' || u.id OFFSET 0) k ON true;
  IF v_replaced IS NOT NULL THEN
    PERFORM "millrace"."cancel_replaced"(p_queue, v_replaced, false);
    PERFORM "millrace"."put_off_uncancelled"(p_queue_id, v_replaced);
  END IF;
  RETURN v_kept;
END
$$;
