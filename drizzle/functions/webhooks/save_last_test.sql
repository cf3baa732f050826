-- Stores the outcome of a test, unless the webhook has got another URL since p_url_hash was read. No worker needs to know of it.
-- The time-out is for an open transaction that has changed the webhook, and may itself be waiting for the test.
CREATE OR REPLACE FUNCTION "millrace"."save_last_test"(p_id text, p_url_hash bigint, p_outcome json) RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
PLANNER (index_walk) SET lock_timeout = '1s' AS $$
BEGIN
  UPDATE "millrace"."webhooks" w SET last_test = p_outcome, tested_url_hash = p_url_hash
    WHERE w.id = p_id AND "millrace"."url_hash"(w.url, w.sealed_auth) = p_url_hash;
END
$$;
