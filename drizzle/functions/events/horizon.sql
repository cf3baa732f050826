-- Returns the offset up to which every publish to the stream is either committed or rolled back.
--
-- The correctness depends on the order of the steps. A publisher reads the sequence (L), takes a lock that shows L,
-- and only then takes its offsets, all of them above L. It releases the lock after its commit is visible. So
-- whoever took an offset <= o_last held its lock before step 1. If step 2 doesn't find that lock, the publish has
-- ended, and any snapshot taken after step 2 shows its result.
CREATE OR REPLACE FUNCTION "millrace"."horizon"(p_stream_id integer, OUT o_last bigint, OUT o_horizon bigint)
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  v_class oid := "millrace"."stream_lock_key"(p_stream_id)::oid;
  v_events oid := '"millrace"."events"'::regclass;
  v_locks pg_catalog.pg_locks[];
  v_lowest bigint;
BEGIN
  IF pg_is_in_recovery() THEN
    RAISE EXCEPTION 'streams are read on the primary: a standby does not show the locks of publishers'
      USING ERRCODE = 'MR003';
  END IF;
  -- step 1
  o_last := "millrace"."last_offset"();
  -- Step 2. The lock only has room for the low 31 bits of L. The full value is the one near o_last: at most 2^20
  -- above it, if it was read after step 1, otherwise below it. This session's own locks don't count, because it
  -- sees its own rows.
  --
  -- Any database user can take an advisory lock with this key. So it only counts if the session also holds a lock
  -- on the events table, which requires privileges. A publisher takes that lock first and keeps both until its
  -- transaction ends, so whoever took an offset <= o_last holds both. While a transaction is being prepared
  -- (PREPARE TRANSACTION), the two may briefly show different owners, one of them without a pid. So locks without a
  -- pid always count, and while a lock on the table has no pid, all advisory locks count.
  v_locks := ARRAY(
    SELECT l FROM pg_catalog.pg_locks l
      WHERE (l.classid = v_class OR l.relation = v_events AND l.mode = 'RowExclusiveLock') AND l.granted);
  -- Usually nobody is publishing, and the query below would cost more than all the rest.
  IF cardinality(v_locks) = 0 THEN
    o_horizon := o_last;
    RETURN;
  END IF;
  WITH held AS MATERIALIZED (
    SELECT l.locktype, l.objid, l.pid FROM unnest(v_locks) l
      WHERE l.database = (SELECT d.oid FROM pg_catalog.pg_database d WHERE d.datname = current_database())
        AND (l.locktype = 'advisory' AND l.objsubid = 2 AND l.pid IS DISTINCT FROM pg_backend_pid() OR l.locktype = 'relation')
  )
  SELECT min(o_last + CASE
      WHEN raw.difference >= 1048576 THEN raw.difference - 2147483648
      WHEN raw.difference < 1048576 - 2147483648 THEN raw.difference + 2147483648
      ELSE raw.difference END)
    INTO v_lowest
    FROM held l
    CROSS JOIN LATERAL (SELECT l.objid::bigint - (o_last & 2147483647) AS difference) raw
    WHERE l.locktype = 'advisory' AND (l.pid IS NULL OR EXISTS (
      SELECT FROM held m WHERE m.locktype = 'relation' AND (m.pid = l.pid OR m.pid IS NULL)));
  o_horizon := least(o_last, v_lowest);
END
$$;
