-- Like horizon, with a shortcut. If the events since an earlier claim's horizon leave no offset out, no publish is open below the last
-- of them. That saves reading all locks of the server. A forwarder's position would not do instead, because it is only the caller's word.
--
-- A claim must store no horizon above an event that exists: if somebody sets the sequence back, the offsets after the last one are taken again.
--
-- It relies on its callers' planner settings, because setting them again would cost every event.
CREATE OR REPLACE FUNCTION "millrace"."claim_horizon"(p_stream_id integer, OUT o_last bigint, OUT o_horizon bigint)
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  v_since bigint[];
  v_computed record;
BEGIN
  SELECT l.horizon, ARRAY(
      SELECT e."offset" FROM "millrace"."events" e WHERE e.stream_id = p_stream_id AND e."offset" > l.horizon ORDER BY e."offset" LIMIT 64)
    INTO o_last, v_since FROM "millrace"."webhook_leases" l
    WHERE l.held > 0 AND l.ends_at > now() AND l.stream_id = p_stream_id ORDER BY l.ends_at DESC;
  o_last := o_last + cardinality(v_since);
  IF v_since[cardinality(v_since)] = o_last AND cardinality(v_since) < 64 THEN
    o_horizon := o_last;
    RETURN;
  END IF;
  v_computed := "millrace"."horizon"(p_stream_id);
  o_last := v_computed.o_last;
  o_horizon := v_computed.o_horizon;
END
$$;
