-- Logs deliveries that succeeded on the first attempt, in one row per webhook. p_entries has the contents of each
-- row and p_counts the number of deliveries in it, null if there are none. Nothing is written for webhooks in
-- p_except. write_outcomes has locked all the others.
--
-- It also counts deliveries by the minute, for all webhooks together.
--
-- The newest thousand deliveries of each webhook are kept. Older ones are deleted here now and then: the more a row
-- contains, the more likely.
CREATE OR REPLACE FUNCTION "millrace"."write_successes"(
  p_ids text[],
  p_counts integer[],
  p_entries text[],
  p_except text[],
  p_worker text
) RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
PLANNER (cached_plan, index_scans, nested_loops) AS $$
DECLARE
  v_kept CONSTANT integer := 1000;
  v_full text[];
  v_id text;
  -- the oldest row that is kept; null: all are
  v_first bigint;
BEGIN
  INSERT INTO "millrace"."successes" (webhook_id, id, at, count, entries, worker)
    SELECT l.id, nextval('"millrace"."attempts_id_seq"'), clock_timestamp(), l.count, l.entries, p_worker
      FROM unnest(p_ids, p_counts, p_entries) AS l (id, count, entries)
      WHERE l.count > 0 AND l.id <> ALL (p_except);
  INSERT INTO "millrace"."delivery_counts" AS c (minute, session, delivered)
    SELECT date_trunc('minute', clock_timestamp()), pg_backend_pid(), sum(l.count)
      FROM unnest(p_ids, p_counts) AS l (id, count) WHERE l.count > 0 AND l.id <> ALL (p_except) HAVING count(*) > 0
    ON CONFLICT (minute, session) DO UPDATE SET delivered = c.delivered + excluded.delivered;
  v_full := ARRAY(
    SELECT l.id FROM unnest(p_ids, p_counts) AS l (id, count) WHERE l.count > random() * v_kept / 10);
  -- one by one, because no plan for all of them at once is good for both an empty and a full table
  FOREACH v_id IN ARRAY v_full LOOP
    SELECT max(r.id) INTO v_first
      FROM (
        SELECT r.id, sum(r.count) OVER (ORDER BY r.id DESC) AS newer FROM "millrace"."successes" r
          WHERE r.webhook_id = v_id ORDER BY r.id DESC LIMIT v_kept
      ) r
      WHERE r.newer >= v_kept;
    DELETE FROM "millrace"."successes" s WHERE s.ctid = ANY (ARRAY(
      SELECT o.ctid FROM "millrace"."successes" o WHERE o.webhook_id = v_id AND o.id < v_first FOR UPDATE SKIP LOCKED));
  END LOOP;
END
$$;
