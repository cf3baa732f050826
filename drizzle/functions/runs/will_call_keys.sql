-- Whether a fan-out of one of these runs has yet to send an input with a key. No run is parked when it does, so nobody looks for a cycle then.
CREATE OR REPLACE FUNCTION "millrace"."will_call_keys"(p_ids bigint[]) RETURNS boolean
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp
PLANNER (index_walk) AS $$
BEGIN
  RETURN EXISTS (
    SELECT FROM "millrace"."fan_outs" f CROSS JOIN LATERAL (
        SELECT FROM "millrace"."fan_out_children" c WHERE c.fan_out_id = f.id AND c.index >= f.started AND c.key IS NOT NULL LIMIT 1) c
      WHERE f.run_id = ANY (p_ids) AND f.is_open);
END
$$;
