-- Takes the locks of some keys until the end of the transaction, and waits for them. One call takes them in a fixed order. A second
-- call in the same transaction can deadlock, unless it has all of its keys already.
CREATE OR REPLACE FUNCTION "millrace"."lock_keys"(p_queue_id integer, p_keys text[]) RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
  PERFORM pg_advisory_xact_lock(l.lock) FROM (
    SELECT DISTINCT "millrace"."key_lock"(p_queue_id, u.key) AS lock FROM unnest(p_keys) AS u (key) ORDER BY 1
  ) l;
END
$$;
