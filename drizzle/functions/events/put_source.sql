-- Creates or replaces a source. Its stream may get the default_retention. Without p_sealed, the source is declared in
-- code. The two kinds never replace each other: then it returns false.
CREATE OR REPLACE FUNCTION "millrace"."put_source"(p_source json, p_sealed text) RETURNS boolean
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  v_put boolean;
BEGIN
  IF p_sealed IS NOT NULL AND p_source ->> 'tenant' IS NOT NULL THEN
    PERFORM "millrace"."ensure_tenant"(p_source ->> 'tenant');
  END IF;
  INSERT INTO "millrace"."sources" AS s (name, provider, stream, tenant, hmac, endpoint_id, sealed)
    SELECT n.*, p_sealed FROM json_to_record(p_source)
      AS n (name text, provider text, stream text, tenant text, hmac json, "endpointId" text)
    ON CONFLICT (name) DO UPDATE
      SET provider = excluded.provider, stream = excluded.stream, tenant = excluded.tenant, hmac = excluded.hmac,
        endpoint_id = excluded.endpoint_id, sealed = excluded.sealed, version = excluded.version
      WHERE (s.sealed IS NULL) = (p_sealed IS NULL);
  v_put := FOUND;
  -- an app uses its declaration in any case
  IF v_put OR p_sealed IS NULL THEN
    PERFORM "millrace"."default_retention"(p_source ->> 'stream');
  END IF;
  RETURN v_put;
END
$$;
