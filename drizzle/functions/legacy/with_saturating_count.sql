-- 0.7.0 and 0.8.0 don't know `hasUnlistedUnits` in the result of describe_webhooks. The highest count keeps them from taking new events too.
CREATE OR REPLACE FUNCTION "millrace"."with_saturating_count"(p_described text) RETURNS text
LANGUAGE plpgsql IMMUTABLE STRICT SET search_path = pg_catalog, pg_temp AS $$
BEGIN
  RETURN CASE WHEN strpos(p_described, '"hasUnlistedUnits" : true') = 0 THEN p_described
    ELSE regexp_replace(p_described, '"unorderedRetries" : [0-9]+, "hasUnlistedUnits" : true', '"unorderedRetries" : 2147483647', 'g') END;
END
$$;
