-- Runs at the commit of a transaction that has left a wake, and notifies after all if the relay's offer has ended. So the relay
-- only has to wait for commits, never for a long transaction.
CREATE OR REPLACE FUNCTION "millrace"."confirm_wake"() RETURNS trigger
LANGUAGE plpgsql VOLATILE SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
BEGIN
  -- The order matters: the lock, and then the offer. relay_tick withdraws the offer, and then tries the lock.
  -- SET CONSTRAINTS runs this trigger early, before or after leave_wake ends. The lock would cover that too, but keep the relay from ending.
  IF (CASE WHEN NEW.seen IS NOT NULL THEN true
      WHEN current_query() COLLATE "C" ~* '^[[:space:]]*set[[:space:]]+constraints +all'
        OR strpos(coalesce(current_setting(btrim('"millrace"', '"') || '.woken', true), ''), ' ' || NEW.subject || ' ') = 0 THEN false
      WHEN pg_try_advisory_xact_lock_shared(hashtextextended('"millrace".left_wakes', 0)) THEN "millrace"."relay_offer_ms"() > 0 END) THEN
    RETURN NULL;
  END IF;
  PERFORM pg_notify(btrim('"millrace"', '"') || '.wake', NEW.subject);
  RETURN NULL;
END
$$;

REVOKE ALL ON FUNCTION "millrace"."confirm_wake"() FROM PUBLIC;

DO $do$ BEGIN
  CREATE CONSTRAINT TRIGGER "confirm_wake" AFTER INSERT ON "millrace"."left_wakes"
    DEFERRABLE INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION "millrace"."confirm_wake"();
EXCEPTION WHEN duplicate_object THEN NULL;
END $do$;

-- A crash loses these rows, as it loses notifications. Vacuum doesn't shorten the file, because writers would wait for that.
ALTER TABLE "millrace"."left_wakes" SET UNLOGGED, SET (vacuum_truncate = off), ENABLE ALWAYS TRIGGER "confirm_wake";
