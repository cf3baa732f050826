-- Ends the sessions whose open transaction belongs to a run's lease that is over (R28). A frozen or lost worker can't roll back, so
-- its locks would stay. src/work/steps/mark-transaction.ts puts the lease into application_name. It never waits.
--
-- A cancelled run's lease lasts as long as stopping_runs says. One that has only expired can still be renewed, and only counts in
-- p_queue_id, whose expired leases the caller is ending (null: none). It couldn't end this one, perhaps because of the transaction's
-- own locks. That is spared while Postgres works for it, and while somebody else's lock keeps the lease from being renewed.
CREATE OR REPLACE FUNCTION "millrace"."end_lost_transactions"(p_queue_id integer) RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
PLANNER (cached_plan, index_scans) AS $$
DECLARE
  v_pattern text := '^run [0-9]{1,18} of millrace ' || left(encode(sha256(convert_to('"millrace"', 'UTF8')), 'hex'), 12) || ' .{8}( .+)?$';
  v_open record;
  v_message record;
  v_own_role text := current_setting('role');
  v_role text;
BEGIN
  PERFORM pg_stat_clear_snapshot();
  FOR v_open IN
    SELECT a.pid, a.application_name AS mark, split_part(a.application_name, ' ', 2)::bigint AS id,
        split_part(a.application_name, ' ', 6) AS lease, a.state = 'active' AND a.wait_event_type IS DISTINCT FROM 'Client' AS is_working
      FROM pg_stat_get_activity(NULL) a
      WHERE a.datid = (SELECT d.oid FROM pg_database d WHERE d.datname = current_database())
        AND a.application_name ~ v_pattern AND a.pid <> pg_backend_pid()
        -- an older snapshot may not show its lease yet
        AND (current_setting('transaction_isolation') = 'read committed' OR a.xact_start < now())
  LOOP
    SELECT m.queue_id, m.due_at, m.xmax AS locker INTO v_message FROM "millrace"."messages" m
      WHERE m.id = v_open.id AND left(m.lease_token::text, 8) = v_open.lease;
    IF FOUND THEN
      CONTINUE WHEN v_message.queue_id IS DISTINCT FROM p_queue_id OR v_message.due_at > clock_timestamp() OR v_open.is_working;
      CONTINUE WHEN EXISTS (
        SELECT FROM pg_locks l WHERE l.transactionid = v_message.locker AND l.granted
          AND l.pid <> v_open.pid AND v_open.pid <> ALL (pg_blocking_pids(l.pid)));
    ELSE
      CONTINUE WHEN EXISTS (
        SELECT FROM "millrace"."stopping_runs" s
          WHERE s.until > now() AND s.run_id = v_open.id AND left(s.lease::text, 8) = v_open.lease);
    END IF;
    -- it may have finished meanwhile, and its session may serve somebody else
    PERFORM pg_stat_clear_snapshot();
    -- after ALTER ROLE ... SET role, only the login itself may end its sessions
    FOREACH v_role IN ARRAY ARRAY[v_own_role, 'none'] LOOP
      BEGIN
        IF v_role <> v_own_role THEN PERFORM set_config('role', v_role, true); END IF;
        PERFORM pg_terminate_backend(a.pid) FROM pg_stat_get_activity(v_open.pid) a WHERE a.application_name = v_open.mark;
        IF v_role <> v_own_role THEN PERFORM set_config('role', v_own_role, true); END IF;
        EXIT;
      EXCEPTION WHEN insufficient_privilege THEN
        -- the caller's own work goes on, and a worker with the session's role can end it
        NULL;
      END;
    END LOOP;
  END LOOP;
END
$$;
