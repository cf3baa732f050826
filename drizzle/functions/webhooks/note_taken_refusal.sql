-- Notes that a webhook's endpoint has taken an event that it had refused. So its refusals aren't the events' fault, and those that
-- were left off the ladder for that reason are due again (W18). The flush has locked the webhook. It relies on its caller's planner
-- settings.
CREATE OR REPLACE FUNCTION "millrace"."note_taken_refusal"(p_id text, p_most_steps integer) RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
  PERFORM FROM "millrace"."webhooks" w WHERE w.id = p_id AND w.took_refused_at > now() - interval '2 minutes';
  IF NOT FOUND THEN
    UPDATE "millrace"."deliveries" d SET planned_at = d.due_at, due_at = greatest(d.early_from, now())
      WHERE d.ctid = ANY (ARRAY(
        SELECT r.row FROM (
          SELECT r.ctid AS row, r.due_at, r.planned_at, r.early_from, r.early_tries, r.last_status FROM "millrace"."deliveries" r
            WHERE r.webhook_id = p_id AND r.state = 'retrying' AND r.due_at > now()
            ORDER BY r.due_at LIMIT 5000) r
          WHERE r.planned_at IS NULL AND r.early_from < r.due_at AND r.early_tries < p_most_steps
            AND (r.last_status IN (429, 502, 503) OR r.last_status BETWEEN 520 AND 529)));
  END IF;
  UPDATE "millrace"."webhooks" w SET took_refused_at = now() WHERE w.id = p_id;
END
$$;
