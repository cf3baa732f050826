-- Cancels a run, also one that is being processed: its worker can't save anything after this (R5). Returns false if it
-- has already ended.
CREATE OR REPLACE FUNCTION "millrace"."cancel_run"(p_id bigint) RETURNS boolean
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET enable_bitmapscan = off SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_sort = off SET enable_incremental_sort = off
SET plan_cache_mode = force_generic_plan SET jit = off AS $$
DECLARE
  v_run record;
BEGIN
  IF current_setting('transaction_isolation') NOT IN ('read committed', 'read uncommitted') THEN
    RAISE EXCEPTION 'runs are cancelled at READ COMMITTED only' USING ERRCODE = 'MR001';
  END IF;
  LOOP
    SELECT m.queue_id, m.key, m.lease_token INTO v_run FROM "millrace"."messages" m WHERE m.id = p_id AND m.state || '' <> 'done';
    IF NOT FOUND THEN
      RETURN false;
    END IF;
    -- The lock of a key comes before the row of a waiting message, but after that of a leased one. If a claim gets in
    -- between, the exception gives the lock back.
    BEGIN
      IF v_run.key IS NOT NULL AND v_run.lease_token IS NULL THEN
        PERFORM "millrace"."lock_keys"(v_run.queue_id, ARRAY[v_run.key]);
      END IF;
      IF "millrace"."end_runs"(v_run.queue_id, 'cancelled', ARRAY[p_id], ARRAY[v_run.lease_token], NULL, NULL) = '{}' THEN
        RAISE no_data_found;
      END IF;
      RETURN true;
    EXCEPTION WHEN no_data_found THEN
      NULL;
    END;
  END LOOP;
END
$$;
