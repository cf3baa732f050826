-- Whether a stored secret is encrypted, as `v1.KEY_ID.`, with a master key that isn't among p_key_ids.
CREATE OR REPLACE FUNCTION "millrace"."lacks_key"(p_sealed text, p_key_ids text[]) RETURNS boolean
LANGUAGE sql IMMUTABLE PARALLEL SAFE AS $$
  SELECT (p_sealed OPERATOR(pg_catalog.^@) 'v1.' AND pg_catalog.split_part(p_sealed, '.', 2) OPERATOR(pg_catalog.<>) ALL (p_key_ids)) IS TRUE
$$;
