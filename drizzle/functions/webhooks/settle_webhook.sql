-- Brings a webhook in line with its deliveries, and wakes it. Outside of the flush, whatever changes a waiting delivery or a pause ends
-- with this call. A needless call costs one claim at most. For a webhook that doesn't exist, it does nothing.
--
-- It promises:
-- - `due_at` is the time of the first retry; null: there is none. If a lost worker has left events of a webhook with a format in code,
--   it is now at the latest (see review_leases). During a pause, keep_pause makes it the pause's end.
-- - `saturated` is off, because the change may have made room. Only a worker knows its limit, and its flush sets the flag again.
-- - The webhook is in the backlog, and the commit notifies the workers, even if no column has changed.
-- - The lease and its version stay. If the change makes a worker's data wrong, the caller must increase `lease_version`.
--
-- Locks: the caller locks the webhook's row (FOR UPDATE or FOR NO KEY UPDATE) before it changes a delivery, and several webhooks in the
-- order of their ids (docs/contributing/locks.md). Without that lock, this waits for it, so claims and clean-ups take it with SKIP LOCKED first.
--
-- It only sees what the calling statement has already written. So a statement that writes in a CTE must read that CTE to its end first.
--
-- test/webhooks/delivery/settle.test.ts holds all this, and scripts/column-writers.mjs keeps others from setting the two columns.
CREATE OR REPLACE FUNCTION "millrace"."settle_webhook"(p_id text) RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
PLANNER (index_walk) AS $$
DECLARE
  v_webhook record;
  v_due_at timestamptz;
BEGIN
  -- The lock has its own statement, so that the next one sees the deliveries of a transaction that this one has waited for.
  SELECT w.stream_id, w.tenant, w."offset", w.lease_until <= now() AND "millrace"."format_key"(w.stream_id, w.format) <> '' AS is_left
    INTO v_webhook FROM "millrace"."webhooks" w WHERE w.id = p_id FOR NO KEY UPDATE;
  IF NOT FOUND THEN
    RETURN;
  END IF;
  v_due_at := (SELECT d.due_at FROM "millrace"."deliveries" d WHERE d.webhook_id = p_id AND d.state = 'retrying' ORDER BY d.due_at LIMIT 1);
  IF v_webhook.is_left THEN
    IF ("millrace"."events_after"(v_webhook.stream_id, v_webhook.tenant, v_webhook."offset")).o_first IS NOT NULL THEN
      v_due_at := least(v_due_at, now());
    END IF;
  END IF;
  -- Always written: a transaction with an older snapshot must fail at the lock above, and not overlook the caller's deliveries.
  UPDATE "millrace"."webhooks" w SET due_at = v_due_at, saturated = false WHERE w.id = p_id;
  PERFORM "millrace"."wake_webhook"(p_id);
END
$$;
