-- For how many more milliseconds a commit may leave its wakes to the relay. 0: it may not.
--
-- The sequence relay_until has the end of that offer, in milliseconds since 1970. -1: there is no offer, but commits that
-- took the last one may be under way. 0: all of their wakes have been sent.
-- No offer has 5 seconds left, unless the clock has stepped back.
CREATE OR REPLACE FUNCTION "millrace"."relay_offer_ms"() RETURNS double precision
LANGUAGE sql VOLATILE AS $$
  SELECT coalesce(nullif(least(5000, greatest(0,
    pg_sequence_last_value('"millrace"."relay_until"') - date_part('epoch', clock_timestamp()) * 1000)), 5000), 0)
$$;
