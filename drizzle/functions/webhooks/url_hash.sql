-- Identifies the URL of a webhook. A secret URL is in p_sealed_auth, and p_url only has its origin.
CREATE OR REPLACE FUNCTION "millrace"."url_hash"(p_url text, p_sealed_auth text) RETURNS bigint
LANGUAGE sql IMMUTABLE SET search_path = pg_catalog, pg_temp AS $$
  SELECT hashtextextended(CASE WHEN right(p_url, 8) = '/#hidden' THEN p_sealed_auth ELSE p_url END, 0)
$$;
