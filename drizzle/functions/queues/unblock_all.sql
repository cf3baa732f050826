-- Releases the blocked messages of a queue whose rules for keys have changed. The next claims block those that still have to wait. It
-- needs no locks of keys, because releasing too many does no harm.
CREATE OR REPLACE FUNCTION "millrace"."unblock_all"(p_queue_id integer) RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  v_now timestamptz := clock_timestamp();
BEGIN
  UPDATE "millrace"."messages" m
    SET state = CASE WHEN m.due_at > v_now THEN 'delayed' ELSE 'ready' END, due_at = CASE WHEN m.due_at > v_now THEN m.due_at END
    WHERE m.id = ANY (ARRAY(SELECT b.id FROM "millrace"."messages" b WHERE b.queue_id = p_queue_id AND b.state = 'blocked' FOR UPDATE SKIP LOCKED));
END
$$;
