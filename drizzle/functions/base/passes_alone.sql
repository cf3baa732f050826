-- Whether a statement that many items share may work on this one (D6). If the item is set aside and due again, or any shared
-- statement has just been refused, it rehearses p_work and rolls that back. An item that is refused or locked is set aside.
--
-- @param p_work a constant statement that does the item's work. It gets p_name as $1, and p_numbers as $2.
CREATE OR REPLACE FUNCTION "millrace"."passes_alone"(p_kind text, p_name text, p_work text, p_numbers bigint[]) RETURNS boolean
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
PLANNER (short_waits) AS $$
DECLARE
  v_retry_at CONSTANT timestamptz := (SELECT a.retry_at FROM "millrace"."set_aside" a WHERE a.kind = p_kind AND a.name = p_name);
  v_table text;
  v_constraint text;
BEGIN
  IF v_retry_at > clock_timestamp() THEN
    RETURN false;
  ELSIF v_retry_at IS NULL AND NOT EXISTS (
    SELECT FROM "millrace"."set_aside" a WHERE a.kind = 'all' AND a.name = '' AND a.refused_at > now() - interval '2 seconds'
  ) THEN
    RETURN true;
  END IF;
  EXECUTE p_work USING p_name, p_numbers;
  -- Deferred constraints and triggers would otherwise only refuse the commit. The rollback defers them again.
  SET CONSTRAINTS ALL IMMEDIATE;
  RAISE SQLSTATE 'MR000';
EXCEPTION
  WHEN SQLSTATE 'MR000' THEN
    -- whether a webhook's outcomes can be saved only shows later
    DELETE FROM "millrace"."set_aside" a WHERE a.kind = p_kind AND a.name = p_name AND p_kind <> 'webhook';
    RETURN true;
  -- OTHERS leaves out a trigger's ASSERT
  WHEN OTHERS OR assert_failure THEN
    -- An outage, a conflict, a full disk, and a missing grant or migration aren't the item's fault. Whatever `isRefusal` in
    -- src/base/errors accepts must not be raised here, or the repeat would fail for all items.
    IF SQLSTATE ~ '^(08|0A000|25006|25P0[2-4]|26|40|42501|42703|42P0[15]|5[378]|55006|72|XX000|MR00[134])' THEN
      RAISE;
    -- nor is the lock of a migration or of CREATE INDEX, which the caller outwaits
    ELSIF SQLSTATE = '55P03' AND EXISTS (
      SELECT FROM pg_locks l JOIN pg_database d ON d.oid = l.database JOIN pg_class c ON c.oid = l.relation
        WHERE d.datname = current_database() AND c.relnamespace = '"millrace"'::regnamespace AND l.locktype = 'relation'
          AND l.mode IN ('ShareLock', 'ShareRowExclusiveLock', 'ExclusiveLock', 'AccessExclusiveLock')
    ) THEN
      RETURN true;
    END IF;
    GET STACKED DIAGNOSTICS v_table = TABLE_NAME, v_constraint = CONSTRAINT_NAME;
    PERFORM "millrace"."note_refusal"(p_kind, p_name, SQLSTATE, v_table, v_constraint);
    RETURN false;
END
$$;
