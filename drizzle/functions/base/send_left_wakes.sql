-- Notifies for the rows of left_wakes, and deletes them. Returns how many transactions had left them. The caller has the relay's lock.
--
-- It only looks at transactions that the last call couldn't see, so rows that vacuum hasn't removed cost nothing. For that, each
-- call leaves one row with its snapshot. That row's subject is the server_run, because a snapshot means nothing to another server.
CREATE OR REPLACE FUNCTION "millrace"."send_left_wakes"() RETURNS integer
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
PLANNER (cached_plan, index_order) SET enable_seqscan = off SET enable_bitmapscan = on AS $$
DECLARE
  v_server CONSTANT text := "millrace"."server_run"();
  v_from xid8;
  v_open xid8[];
  v_seen pg_snapshot;
  v_subjects text[];
  v_commits integer;
BEGIN
  SELECT pg_snapshot_xmax(l.seen::pg_snapshot), ARRAY(SELECT pg_snapshot_xip(l.seen::pg_snapshot)) || l.transaction_id INTO v_from, v_open
    FROM "millrace"."left_wakes" l WHERE l.seen IS NOT NULL AND l.subject = v_server ORDER BY l.transaction_id DESC LIMIT 1;
  WITH gone AS (
    DELETE FROM "millrace"."left_wakes" l WHERE l.transaction_id >= coalesce(v_from, '0') OR l.transaction_id = ANY (v_open) RETURNING l.*)
  SELECT array_agg(DISTINCT g.subject), count(DISTINCT g.transaction_id), pg_current_snapshot() INTO v_subjects, v_commits, v_seen
    FROM gone g WHERE g.seen IS NULL;
  INSERT INTO "millrace"."left_wakes" (transaction_id, subject, seen) VALUES (pg_current_xact_id(), v_server, v_seen);
  PERFORM pg_notify(btrim('"millrace"', '"') || '.wake', s) FROM unnest(v_subjects) AS s;
  RETURN v_commits;
END
$$;
