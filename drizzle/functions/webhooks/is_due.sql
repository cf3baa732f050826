-- Whether a webhook has work at p_at without a new event: a retry, or the end of a pause. Null counts as false.
CREATE OR REPLACE FUNCTION "millrace"."is_due"(w "millrace"."webhooks", p_at timestamptz) RETURNS boolean
LANGUAGE sql STABLE PARALLEL SAFE AS $$
  SELECT "millrace"."is_active"(w) AND w.due_at OPERATOR(pg_catalog.<=) p_at
$$;
