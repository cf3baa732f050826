-- The other transactions that try_lock_tables would wait for; null: none. o_wait_for_us: one of them waits for this
-- transaction, directly or through others.
CREATE OR REPLACE FUNCTION "millrace"."table_holders"(p_tables oid[], p_exclusive oid[],
  OUT o_transactions text[], OUT o_pids text, OUT o_wait_for_us boolean)
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
PLANNER (no_jit) AS $$
BEGIN
  WITH RECURSIVE holders AS (
    SELECT DISTINCT l.pid, l.virtualtransaction FROM pg_locks l JOIN pg_database d ON d.oid = l.database
      WHERE d.datname = current_database() AND l.locktype = 'relation' AND l.relation = ANY (p_tables) AND l.granted
        AND l.pid IS DISTINCT FROM pg_backend_pid() AND l.mode <> 'SIReadLock'
        AND (l.relation = ANY (p_exclusive) OR l.mode NOT IN ('AccessShareLock', 'RowShareLock'))
  ), awaited (pid) AS (
    SELECT h.pid FROM holders h UNION SELECT unnest(pg_blocking_pids(a.pid)) FROM awaited a
  )
  SELECT array_agg(h.virtualtransaction), string_agg(h.pid::text, ', '), EXISTS (SELECT FROM awaited a WHERE a.pid = pg_backend_pid())
    INTO o_transactions, o_pids, o_wait_for_us FROM holders h;
END
$$;
