-- Like cancel_messages, for messages that others have replaced. A run gets that as its reason. For p_wait, see cancel_runs. Messages
-- that a worker has are spared. A queue that is no job ignores p_wait, and always waits.
CREATE OR REPLACE FUNCTION "millrace"."cancel_replaced"(p_queue text, p_ids bigint[], p_wait boolean) RETURNS bigint[]
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
PLANNER (index_walk) AS $$
BEGIN
  RETURN (
    SELECT CASE WHEN q.is_job THEN "millrace"."cancel_runs"(p_ids, 'a later run with its dedupe key has replaced it', false, p_wait, false)
        ELSE "millrace"."cancel_messages"(q.name, p_ids) END
      FROM "millrace"."queues" q WHERE q.name = p_queue);
END
$$;
