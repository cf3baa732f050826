-- Keeps what formats in code have made of events, and the answers for `logAnswers`.
-- It runs after write_outcomes, in the same statement, and writes
-- nothing for the webhooks in p_busy and p_lost, which are that function's results. The arrays p_ids to p_answers have
-- an entry for each attempt, and p_skipped_ids and p_skipped_offsets for each event that was skipped. p_answers may be empty. The
-- other webhooks are still locked from that function.
--
-- A webhook keeps the requests of its newest 1,000 deliveries that succeeded at once, and of 10,000 other attempts. Older ones are deleted
-- here now and then: the more a flush adds, the more likely.
CREATE OR REPLACE FUNCTION "millrace"."keep_requests"(
  p_busy text,
  p_lost text,
  p_ids text[],
  p_offsets bigint[],
  p_attempts integer[],
  p_at_once boolean[],
  p_tenants text[],
  p_requests text[],
  p_answers text[],
  p_skipped_ids text[],
  p_skipped_offsets bigint[]
) RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
PLANNER (cached_plan, index_scans, nested_loops) AS $$
DECLARE
  v_except CONSTANT text[] := ARRAY(SELECT jsonb_array_elements_text(p_busy::jsonb || p_lost::jsonb));
  v_step record;
  -- of the oldest row that is kept; null: all are
  v_first timestamptz;
BEGIN
  INSERT INTO "millrace"."sent_requests" (webhook_id, at_once, at, "offset", attempt, tenant, request, answer)
    SELECT r.id, r.at_once, statement_timestamp(), r."offset", r.attempt, r.tenant, r.request, r.answer
      FROM unnest(p_ids, p_at_once, p_offsets, p_attempts, p_tenants, p_requests, p_answers)
        AS r (id, at_once, "offset", attempt, tenant, request, answer)
      WHERE r.id <> ALL (v_except)
    ON CONFLICT DO NOTHING;
  -- after a seek, new code may send what it has skipped before
  FOR v_step IN
    SELECT r.id, r."offset" FROM unnest(p_ids, p_offsets) AS r (id, "offset")
      CROSS JOIN LATERAL (
        SELECT FROM "millrace"."skipped_events" k WHERE k.webhook_id = r.id AND k."offset" = r."offset" OFFSET 0) k
      WHERE r.id <> ALL (v_except)
  LOOP
    DELETE FROM "millrace"."skipped_events" k WHERE k.ctid = (
      SELECT o.ctid FROM "millrace"."skipped_events" o WHERE o.webhook_id = v_step.id AND o."offset" = v_step."offset" FOR UPDATE SKIP LOCKED);
  END LOOP;
  INSERT INTO "millrace"."skipped_events" (webhook_id, "offset", stream_id)
    SELECT k.id, k."offset", (SELECT w.stream_id FROM "millrace"."webhooks" w WHERE w.id = k.id)
      FROM unnest(p_skipped_ids, p_skipped_offsets) AS k (id, "offset")
      WHERE k.id <> ALL (v_except)
    ON CONFLICT DO NOTHING;
  FOR v_step IN
    SELECT c.* FROM (
      SELECT r.id, r.at_once, count(*) AS added, CASE WHEN r.at_once THEN 1000 ELSE 10000 END AS kept
        FROM unnest(p_ids, p_at_once) AS r (id, at_once) WHERE r.id <> ALL (v_except)
        GROUP BY r.id, r.at_once OFFSET 0) c
      WHERE c.added > random() * c.kept / 10
  LOOP
    SELECT r.at INTO v_first FROM "millrace"."sent_requests" r
      WHERE r.webhook_id = v_step.id AND r.at_once = v_step.at_once
      ORDER BY r.at DESC OFFSET v_step.kept - 1 LIMIT 1;
    DELETE FROM "millrace"."sent_requests" r WHERE r.ctid = ANY (ARRAY(SELECT o.ctid FROM "millrace"."sent_requests" o
      WHERE o.webhook_id = v_step.id AND o.at_once = v_step.at_once AND o.at < v_first FOR UPDATE SKIP LOCKED));
  END LOOP;
END
$$;
