-- Whether Postgres has refused anything lately. Only then do statements that many items share call passes_alone.
CREATE OR REPLACE FUNCTION "millrace"."has_refusals"() RETURNS boolean
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
  RETURN coalesce((SELECT max(a.retry_at) FROM "millrace"."set_aside" a) > now() - interval '2 minutes', false);
END
$$;
