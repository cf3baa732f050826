-- Makes a retry due at the next time at which a waiting event would have been tried without order (W18), unless it is due
-- before. That event has waited since p_since, and its tries up to p_lent_through are used. A retry that is on the ladder has tries of its
-- own, so it only takes a new event's first try, and then none until its next request.
--
-- The flush has locked the webhook, and write_webhooks sets its `due_at` afterwards. It relies on its callers' planner settings.
CREATE OR REPLACE FUNCTION "millrace"."lend_try"(p_id text, p_offset bigint, p_since timestamptz, p_lent_through timestamptz)
RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  -- the same as defaultScheduleMs, in seconds
  v_delays CONSTANT double precision[] := '{0,5,300,1800,7200,18000,36000,50400,72000,86400}';
  -- a delay only begins when the request before it has failed, and that is saved
  v_request_seconds CONSTANT double precision := 0.5;
  -- from 0 up to 1, and the same in each call for this event
  v_chance CONSTANT double precision := extract(microseconds FROM p_since)::integer % 1000 / 1000.0;
  v_webhook record;
  v_at timestamptz := p_since;
BEGIN
  SELECT w.max_attempts, w.jitter_percent INTO v_webhook FROM "millrace"."webhooks" w WHERE w.id = p_id;
  FOR attempt IN 2 .. v_webhook.max_attempts LOOP
    EXIT WHEN v_at > p_lent_through;
    v_at := v_at + interval '1 second' * (
      v_request_seconds + v_delays[least(attempt, cardinality(v_delays))] * (1 + v_chance * v_webhook.jitter_percent / 100));
  END LOOP;
  IF v_at <= p_lent_through THEN
    RETURN;
  END IF;
  -- the last of these tries may have gone to another retry
  v_at := greatest(v_at, p_lent_through + interval '1 second');
  UPDATE "millrace"."deliveries" d
    SET planned_at = coalesce(d.planned_at, d.due_at), due_at = least(d.due_at, greatest(v_at, d.early_from, d.lent_from)),
      lent_through = CASE WHEN d.lent_from IS NULL OR d.planned_at IS NULL THEN d.lent_through END
    WHERE d.webhook_id = p_id AND d."offset" = p_offset AND CASE WHEN d.lent_from IS NOT NULL AND d.planned_at IS NOT NULL
      THEN p_since > p_lent_through ELSE d.due_at > greatest(v_at, d.early_from, d.lent_from) END;
END
$$;
