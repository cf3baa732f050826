-- Says how the relay is:
--
-- - running: another session is in relay_wakes.
-- - needed: commits of our writers queue, or a relay has left without withdrawing its offer.
-- - crowded: only for a writer, if many others overlap with it. Writers in lockstep see no queue, because all write before any commits.
-- - closing: the offer was withdrawn, but some wakes may not have been sent yet.
-- - off: none of these.
CREATE OR REPLACE FUNCTION "millrace"."relay_state"() RETURNS text
LANGUAGE plpgsql VOLATILE SECURITY DEFINER SET search_path = pg_catalog, pg_temp
PLANNER (no_jit) AS $$
DECLARE
  v_until CONSTANT bigint := coalesce(pg_sequence_last_value('"millrace"."relay_until"'), 0);
BEGIN
  -- If no writer has the lock of wake_stream, none queues. One expression takes and releases it, so no cancel can come between.
  IF v_until = 0 AND (CASE WHEN pg_try_advisory_lock_shared(hashtextextended('"millrace".notifies', 0))
      THEN pg_advisory_unlock_shared(hashtextextended('"millrace".notifies', 0)) END) THEN
    RETURN 'off';
  END IF;
  -- Our writers and our relay have read the sequence, and so have a lock on it.
  RETURN (
    SELECT CASE WHEN bool_or(s.relays) THEN 'running' WHEN v_until > 0 OR count(*) FILTER (WHERE s.queues) >= 2 THEN 'needed'
        WHEN count(*) >= 8 AND current_setting(btrim('"millrace"', '"') || '.woken', true) <> '' THEN 'crowded'
        WHEN v_until < 0 THEN 'closing' ELSE 'off' END
      FROM (
        SELECT bool_or(l.locktype = 'advisory' AND (l.classid::bigint << 32 | l.objid::bigint) = hashtextextended('"millrace".relay', 0)) AS relays,
            bool_or(l.locktype = 'object' AND l.classid = 'pg_database'::regclass AND l.objid = 0 AND NOT l.granted) AS queues
          FROM pg_locks l WHERE l.pid <> pg_backend_pid() GROUP BY l.pid
          HAVING bool_or(l.relation = '"millrace"."relay_until"'::regclass
            AND l.database = (SELECT d.oid FROM pg_database d WHERE d.datname = current_database()))) s);
END
$$;

REVOKE ALL ON FUNCTION "millrace"."relay_state" FROM PUBLIC;
