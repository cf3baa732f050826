-- For how many more milliseconds a commit may leave its wakes to the relay. 0: it may not.
--
-- The sequence relay_until has the end of that offer, in milliseconds since 1970. -1: there is no offer, but commits that
-- took the last one may be under way. 0: all of their wakes have been sent.
CREATE OR REPLACE FUNCTION "millrace"."relay_offer_ms"() RETURNS double precision
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  v_ms CONSTANT double precision := pg_sequence_last_value('"millrace"."relay_until"') - date_part('epoch', clock_timestamp()) * 1000;
BEGIN
  -- no offer is longer, unless the clock has stepped back
  RETURN CASE WHEN v_ms BETWEEN 0 AND 5000 THEN v_ms ELSE 0 END;
END
$$;
