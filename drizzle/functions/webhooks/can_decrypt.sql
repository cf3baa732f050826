-- Whether a worker with these master keys can read a webhook's credentials and secrets. It returns a row, so that it is inlined.
CREATE OR REPLACE FUNCTION "millrace"."can_decrypt"(p_id text, p_auth text, p_headers text, p_key_ids text[]) RETURNS TABLE (o_can boolean)
LANGUAGE sql STABLE AS $$
  -- not EXISTS, for which Postgres would read the secrets of all webhooks
  SELECT NOT ("millrace"."lacks_key"(p_auth, p_key_ids) OR "millrace"."lacks_key"(p_headers, p_key_ids)) AND (
    SELECT k.id FROM "millrace"."webhook_secrets" k WHERE k.webhook_id OPERATOR(pg_catalog.=) p_id
      AND (k.expires_at OPERATOR(pg_catalog.<=) pg_catalog.now()) IS NOT TRUE AND "millrace"."lacks_key"(k.sealed, p_key_ids) LIMIT 1) IS NULL
$$;
