-- Takes the locks for dropping the triggers of p_dropped, which may be null, and for adding triggers to a table.
--
-- The app's statements queue up behind a request for such a lock. So a try is short, and after it, this waits outside of the
-- queue for the transactions that were in the way. Only the caller's own timeouts make it give up.
--
-- If long transactions always overlap, no try would ever succeed. So after five, this returns without the locks, and the caller queues.
CREATE OR REPLACE FUNCTION "millrace"."lock_for_watch"(p_table regclass, p_dropped oid) RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  -- longer than the default deadlock_timeout, after which an autovacuum gives way
  v_try CONSTANT interval := '1.5 seconds';
  v_give_up_at CONSTANT timestamptz := clock_timestamp() + nullif(current_setting('lock_timeout')::interval, interval '0');
  v_tables oid[];
  v_exclusive oid[];
  v_holders record;
  v_outlasting text[] := '{}';
  v_failed_at timestamptz;
  v_tries integer := 0;
BEGIN
  LOOP
    v_exclusive := ARRAY(SELECT DISTINCT t.tgrelid FROM pg_trigger t WHERE t.tgfoid = p_dropped);
    v_tables := "millrace"."table_parts"(p_table) || v_exclusive;
    v_holders := "millrace"."table_holders"(v_tables, v_exclusive);
    IF v_failed_at IS NULL OR v_holders.o_transactions IS NULL OR v_holders.o_wait_for_us
      OR NOT v_holders.o_transactions && v_outlasting AND clock_timestamp() > v_failed_at + v_try THEN
      v_tries := v_tries + 1;
      EXIT WHEN v_tries > 5;
      -- Postgres only finds a deadlock among those who are in a queue
      EXIT WHEN "millrace"."try_lock_tables"(v_tables, v_exclusive, least(v_give_up_at, clock_timestamp()
        + greatest(v_try, CASE WHEN v_holders.o_wait_for_us THEN current_setting('deadlock_timeout')::interval * 1.5 END)));
      IF v_failed_at IS NULL THEN
        RAISE WARNING 'waiting for other transactions to release %', p_table
          USING DETAIL = format('Their process ids: %s.', coalesce(v_holders.o_pids, 'unknown'));
      END IF;
      v_outlasting := coalesce(v_holders.o_transactions, '{}');
      v_failed_at := clock_timestamp();
    END IF;
    IF clock_timestamp() >= v_give_up_at THEN
      RAISE lock_not_available USING MESSAGE = format('canceling statement due to lock timeout: %s is in use', p_table);
    END IF;
    PERFORM pg_sleep(0.1);
  END LOOP;
END
$$;
