-- Wakes for a transaction that overlaps with one that notifies. While the relay offers it, this inserts a row instead of
-- notifying. The row commits and rolls back as a notification would, and confirm_wake checks the offer again at the commit.
-- If a relay is needed, it says `crowded` to listeners, and in a setting for wake_after_write.
--
-- It allows nothing but a wake, which any role may send. It reads no table, so it can't cause a serialization failure.
CREATE OR REPLACE FUNCTION "millrace"."leave_wake"(p_subject text) RETURNS void
LANGUAGE plpgsql VOLATILE SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  v_woken CONSTANT text := coalesce(current_setting(btrim('"millrace"', '"') || '.woken', true), '');
  v_offer_ms double precision;
  v_state text;
  v_ignored text;
BEGIN
  IF strpos(v_woken, concat(' ', p_subject, ' ')) > 0 THEN
    RETURN;
  END IF;
  -- Null if the transaction has written nothing: its commit doesn't wait for the disk.
  v_offer_ms := CASE WHEN pg_current_xact_id_if_assigned() IS NOT NULL AND current_setting('transaction_read_only') = 'off'
    THEN "millrace"."relay_offer_ms"() END;
  -- a subject that is too long for a notification would stop the relay
  IF v_offer_ms > 0 AND octet_length(p_subject) < 16 THEN
    INSERT INTO "millrace"."left_wakes" (transaction_id, subject) VALUES (pg_current_xact_id(), p_subject);
  ELSE
    v_ignored := pg_notify(btrim('"millrace"', '"') || '.wake', p_subject);
  END IF;
  -- after the insert, so that confirm_wake notices if it runs at once
  v_ignored := set_config(btrim('"millrace"', '"') || '.woken', concat(right(v_woken, 1000), ' ', p_subject, ' '), true);
  -- A relay that runs renews its offer earlier. Only one transaction in eight asks, because that reads pg_locks.
  IF v_offer_ms < 200 THEN
    v_state := CASE WHEN v_woken = '' AND hashtext(pg_current_xact_id()::text) & 7 = 0 THEN "millrace"."relay_state"() END;
    IF v_state IN ('needed', 'crowded') THEN
      -- a listener checks for a queue before it starts the relay, but a writer doesn't
      PERFORM CASE WHEN v_state = 'needed' THEN set_config(btrim('"millrace"', '"') || '.crowded', 'crowded', true) END,
        CASE WHEN v_offer_ms = 0 THEN pg_notify(btrim('"millrace"', '"') || '.wake', 'crowded') END;
    END IF;
  END IF;
END
$$;

REVOKE ALL ON FUNCTION "millrace"."leave_wake" FROM PUBLIC;
