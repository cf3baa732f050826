-- When the first item of these kinds, or the one with p_name, is due again; null: none is set aside.
-- It is volatile, so that it sees what its caller has just noted.
CREATE OR REPLACE FUNCTION "millrace"."set_aside_until"(p_kinds text[], p_name text DEFAULT NULL) RETURNS timestamptz
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
  IF NOT "millrace"."has_refusals"() THEN
    RETURN NULL;
  END IF;
  RETURN (SELECT min(a.retry_at) FROM "millrace"."set_aside" a WHERE a.retry_at > now() AND a.kind = ANY (p_kinds) AND a.name = coalesce(p_name, a.name));
END
$$;
