-- 0.7.0 and 0.8.0 pass the flags of a flush as a sum of bits. This returns them as flush_outcomes_2 takes them.
CREATE OR REPLACE FUNCTION "millrace"."named_flags"(p_ids text[], p_flags integer[],
  OUT o_releases boolean[], OUT o_renews boolean[], OUT o_succeeded boolean[], OUT o_flags jsonb, OUT o_exhausted text[])
LANGUAGE plpgsql IMMUTABLE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
  SELECT coalesce(array_agg(l.bits & 1 <> 0), '{}'), array_agg(l.bits & 2 <> 0), array_agg(l.bits & 8 <> 0),
      jsonb_object_agg(l.id, ARRAY(
        SELECT f.name FROM unnest('{4,16,32,64,256,512}'::integer[], '{saturated,failed,troubled,changed,recovered,isInOutage}'::text[]) AS f (bit, name)
          WHERE l.bits & f.bit <> 0)) FILTER (WHERE l.bits & ~(1 | 2 | 8) <> 0),
      coalesce(array_agg(l.id) FILTER (WHERE l.bits & 128 <> 0), '{}')
    INTO o_releases, o_renews, o_succeeded, o_flags, o_exhausted FROM unnest(p_ids, p_flags) AS l (id, bits);
END
$$;
