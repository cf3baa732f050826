-- Moves webhooks to the end of the backlog, or to their next retry if they take no new events before that. Removes those
-- that have no events to deliver.
--
-- The correctness depends on the order: first delete the rows, then look at the webhooks with a newer snapshot. Whoever
-- relied on one of these rows has committed by then, and everybody else adds a row of their own.
CREATE OR REPLACE FUNCTION "millrace"."move_in_backlog"(p_ids text[]) RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
PLANNER (cached_plan, index_scans, index_order, nested_loops) AS $$
BEGIN
  DELETE FROM "millrace"."backlog" b WHERE b.ctid = ANY (ARRAY(
    SELECT o.ctid FROM "millrace"."backlog" o WHERE o.webhook_id = ANY (p_ids) FOR UPDATE SKIP LOCKED));
  INSERT INTO "millrace"."backlog" (webhook_id, format, due_at)
    SELECT w.id, "millrace"."backlog_line"("millrace"."format_key"(w.stream_id, w.format), w.tenant),
        greatest(clock_timestamp(), CASE WHEN NOT "millrace"."takes_events"(w) AND w.lease_token IS NULL THEN w.due_at END)
      FROM (SELECT * FROM "millrace"."webhooks" w WHERE w.id = ANY (p_ids) OFFSET 0) w
      CROSS JOIN LATERAL "millrace"."first_event"(w.stream_id, w.tenant, w."offset")
      WHERE "millrace"."is_active"(w);
END
$$;
