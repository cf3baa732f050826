-- Wakes a consumer that Millrace runs when somebody else moves it, and keeps it from being deleted: it would begin again at 0. A
-- trigger covers every way, also SQL.
CREATE OR REPLACE FUNCTION "millrace"."watch_consumer"() RETURNS trigger
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
PLANNER (index_walk) AS $$
DECLARE
  v_queue_id integer := (SELECT c.o_queue_id FROM "millrace"."managed_consumer"(OLD.stream_id, OLD.consumer) c);
BEGIN
  IF v_queue_id IS NULL THEN
    RETURN OLD;
  ELSIF TG_OP = 'DELETE' THEN
    RAISE EXCEPTION 'an app declares the consumer "%": deploy the app without it first', OLD.consumer USING ERRCODE = 'MR005';
  END IF;
  -- its last batch was from before that column
  UPDATE "millrace"."offsets" o SET applied_through = OLD."offset"
    WHERE (o.stream_id, o.tenant, o.consumer) = (OLD.stream_id, OLD.tenant, OLD.consumer) AND o.applied_through IS NULL AND o.batches > 0;
  PERFORM FROM "millrace"."job_triggers" t WHERE t.stream_id = OLD.stream_id AND t.queue_id = v_queue_id FOR UPDATE;
  PERFORM "millrace"."note_incomplete"(OLD.stream_id, OLD.consumer, NEW."offset") WHERE NEW."offset" < OLD."offset";
  PERFORM "millrace"."wake_consumer"(v_queue_id, true);
  RETURN NULL;
END
$$;
CREATE OR REPLACE TRIGGER watch_moves AFTER UPDATE ON "millrace"."offsets" FOR EACH ROW
  WHEN (OLD.batches = NEW.batches AND OLD."offset" <> NEW."offset")
  EXECUTE FUNCTION "millrace"."watch_consumer"();
CREATE OR REPLACE TRIGGER watch_deletes BEFORE DELETE ON "millrace"."offsets" FOR EACH ROW
  WHEN (OLD.batches IS NOT NULL)
  EXECUTE FUNCTION "millrace"."watch_consumer"();
