-- The claims of which a lease may have ended; null: none.
--
-- While a session holds an old snapshot, Postgres keeps the index entries of all claims since, and each call would step over them.
-- So this stores a front, a row that holds no webhook: no claim's `ends_at` is before it. The front stays ten seconds behind, for claims
-- that haven't committed yet. It follows a clock that steps back, and is removed once the snapshot has ended.
--
-- It relies on its callers' planner settings.
CREATE OR REPLACE FUNCTION "millrace"."ended_leases"() RETURNS uuid[]
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  v_read CONSTANT bigint := pg_stat_get_xact_tuples_returned('"millrace"."webhook_leases_end"'::regclass);
  v_front timestamptz;
  v_ended uuid[];
  v_next timestamptz;
BEGIN
  SELECT l.ends_at INTO v_front FROM "millrace"."webhook_leases" l WHERE l.held = 0 ORDER BY l.ends_at DESC LIMIT 1;
  v_ended := nullif(ARRAY(
    SELECT l.token FROM "millrace"."webhook_leases" l
      WHERE l.held > 0 AND l.ends_at BETWEEN CASE WHEN v_front <= now() THEN v_front ELSE '-infinity' END AND now() ORDER BY l.ends_at), '{}');
  IF coalesce(v_front BETWEEN now() - interval '20 seconds' AND now(),
      pg_stat_get_xact_tuples_returned('"millrace"."webhook_leases_end"'::regclass) - v_read < 200) THEN
    RETURN v_ended;
  END IF;
  IF "millrace"."has_old_snapshot"() THEN
    v_next := least(now() - interval '10 seconds', (SELECT l.ends_at FROM "millrace"."webhook_leases" l WHERE l.token = v_ended[1]));
  END IF;
  IF v_next IS DISTINCT FROM v_front THEN
    DELETE FROM "millrace"."webhook_leases" l WHERE l.token = ANY (ARRAY(
      SELECT f.token FROM "millrace"."webhook_leases" f WHERE f.held = 0 AND f.ends_at = v_front FOR UPDATE SKIP LOCKED));
    INSERT INTO "millrace"."webhook_leases" (token, webhook_ids, held, ends_at) SELECT gen_random_uuid(), '{}', 0, v_next WHERE v_next IS NOT NULL;
  END IF;
  RETURN v_ended;
END
$$;
