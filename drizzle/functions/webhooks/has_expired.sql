-- Whether an agent's subscription has ended. It still counts as active, because the agent can renew it until it is deleted.
CREATE OR REPLACE FUNCTION "millrace"."has_expired"(w "millrace"."webhooks", p_at timestamptz) RETURNS boolean
LANGUAGE sql STABLE PARALLEL SAFE AS $$
  SELECT (w.expires_at OPERATOR(pg_catalog.<=) p_at) IS TRUE
$$;
