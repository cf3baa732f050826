-- How far `webhooks.disable_after` lies after the failure from which `disable_after_ms` counts. It is the same for every
-- `disable_after_ms`. Stored rows depend on it: never change it.
CREATE OR REPLACE FUNCTION "millrace"."disable_after_lead"() RETURNS interval
LANGUAGE sql IMMUTABLE PARALLEL SAFE SET search_path = pg_catalog, pg_temp AS $$
  SELECT interval '120 hours'
$$;
