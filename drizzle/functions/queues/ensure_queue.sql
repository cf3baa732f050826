-- Returns a queue. Creates it if needed. If an open transaction is creating it, this waits for that.
CREATE OR REPLACE FUNCTION "millrace"."ensure_queue"(p_queue text) RETURNS integer
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off AS $$
DECLARE
  v_queue_id integer;
BEGIN
  SELECT q.id INTO v_queue_id FROM "millrace"."queues" q WHERE q.name = p_queue;
  IF NOT FOUND THEN
    INSERT INTO "millrace"."queues" (name) VALUES (p_queue)
      ON CONFLICT (name) DO UPDATE SET name = excluded.name
      RETURNING id INTO v_queue_id;
  END IF;
  RETURN v_queue_id;
END
$$;
