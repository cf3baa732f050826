-- Whether a webhook may send at all. Nobody claims one that may not, and its worker stops at the next flush. Postgres inlines this
-- function and those that build on it, so they hide no index: see "A webhook's state" in docs/contributing/delivery.md.
CREATE OR REPLACE FUNCTION "millrace"."is_active"(w "millrace"."webhooks") RETURNS boolean
LANGUAGE sql STABLE PARALLEL SAFE AS $$
  SELECT NOT "millrace"."is_stopped"(w)
$$;
