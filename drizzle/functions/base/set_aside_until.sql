-- When the first item of these kinds is due again; null: none is set aside. It is volatile, so that it sees what its caller has just noted.
CREATE OR REPLACE FUNCTION "millrace"."set_aside_until"(p_kinds text[]) RETURNS timestamptz
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
  RETURN (SELECT min(a.retry_at) FROM "millrace"."set_aside" a WHERE a.retry_at > now() AND a.kind = ANY (p_kinds));
END
$$;
