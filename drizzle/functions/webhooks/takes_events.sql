-- False while a webhook's new events wait until it is due: too many deliveries are failing, or it is in a pause (see keep_pause).
CREATE OR REPLACE FUNCTION "millrace"."takes_events"(w "millrace"."webhooks") RETURNS boolean
LANGUAGE sql STABLE PARALLEL SAFE AS $$
  SELECT w.due_at IS NULL OR (w.saturated OR w.due_at OPERATOR(pg_catalog.=) w.slowed_until) IS NOT TRUE
$$;
