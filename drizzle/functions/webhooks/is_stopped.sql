-- Whether a webhook is paused, disabled or suspended. Retention and alerts treat it as a reader that may never come back.
CREATE OR REPLACE FUNCTION "millrace"."is_stopped"(w "millrace"."webhooks") RETURNS boolean
LANGUAGE sql STABLE PARALLEL SAFE AS $$
  SELECT w.state OPERATOR(pg_catalog.<>) 'active' OR w.suspended
$$;
