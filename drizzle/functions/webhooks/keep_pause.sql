-- While a webhook's endpoint has asked for a pause, the webhook is due at the end of that pause, whatever a statement sets (W19).
-- A later time would prolong the pause, and an earlier one would cost claims that can send nothing. It is a trigger, so that
-- nothing that sets `due_at` has to know of pauses.
CREATE OR REPLACE FUNCTION "millrace"."keep_pause"() RETURNS trigger
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
  IF NEW.slowed_until > clock_timestamp() THEN
    NEW.due_at := NEW.slowed_until;
  END IF;
  RETURN NEW;
END
$$;
CREATE OR REPLACE TRIGGER keep_pause BEFORE UPDATE OF due_at, slowed_until ON "millrace"."webhooks" FOR EACH ROW
  WHEN (NEW.slowed_until IS NOT NULL)
  EXECUTE FUNCTION "millrace"."keep_pause"();
