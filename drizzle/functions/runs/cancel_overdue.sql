-- Cancels runs of all jobs that are past their deadline (R16), and says when to call it again; null: no run has a deadline.
-- It doesn't depend on claims, because a job may be paused, or all its workers busy. It never waits for a lock.
CREATE OR REPLACE FUNCTION "millrace"."cancel_overdue"(OUT o_cancelled integer, OUT o_next_at timestamptz)
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
PLANNER (index_walk) AS $$
DECLARE
  v_now timestamptz := clock_timestamp();
  v_ids bigint[];
BEGIN
  o_cancelled := 0;
  o_next_at := "millrace"."next_deadline"();
  IF o_next_at <= v_now THEN
    v_ids := ARRAY(
      SELECT m.id FROM "millrace"."messages" m WHERE coalesce(m.finish_by, m.start_by) BETWEEN o_next_at AND v_now
          AND (NOT (SELECT "millrace"."has_refusals"()) OR "millrace"."passes_alone"('deadline', m.id::text, 'SELECT "millrace"."cancel_late"($2, false)', ARRAY[m.id]))
        ORDER BY coalesce(m.finish_by, m.start_by) LIMIT 500);
    o_cancelled := "millrace"."cancel_late"(v_ids, false);
    o_next_at := "millrace"."next_deadline"();
  END IF;
  IF o_next_at <= v_now AND v_ids = '{}' THEN
    o_next_at := least("millrace"."set_aside_until"('{deadline}'), (SELECT coalesce(m.finish_by, m.start_by) FROM "millrace"."messages" m
      WHERE coalesce(m.finish_by, m.start_by) > v_now ORDER BY coalesce(m.finish_by, m.start_by) LIMIT 1));
  -- another transaction has it, and may end without a wake (N6)
  ELSIF o_next_at <= v_now AND o_cancelled = 0 THEN
    o_next_at := clock_timestamp() + interval '1 second';
  END IF;
END
$$;
