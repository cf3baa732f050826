-- The offset after which an event is a reason to claim a webhook; null: none is. One that takes no events is still claimed for an
-- event that can bring its next try forward: see lend_from_unread.
CREATE OR REPLACE FUNCTION "millrace"."work_after"(w "millrace"."webhooks", p_at timestamptz) RETURNS bigint
LANGUAGE sql STABLE PARALLEL SAFE AS $$
  SELECT CASE WHEN "millrace"."takes_events"(w) THEN w."offset"
    WHEN w.seen_through IS NOT NULL AND w.due_at OPERATOR(pg_catalog.>) (p_at OPERATOR(pg_catalog.+) interval '1 second')
      THEN greatest(w."offset", w.seen_through) END
$$;
