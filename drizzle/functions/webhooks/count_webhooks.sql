-- Counts what falls under one limit. Without p_owner, these are a customer's webhooks on a stream. With it, they are the
-- owner's subscriptions that haven't expired, and all keys of a customer are one owner, because it can create any number.
--
-- With p_hold, others who count the same wait until the caller commits, and then see what it has added. A count in the
-- caller's own statement couldn't, because its snapshot is from before the wait.
CREATE OR REPLACE FUNCTION "millrace"."count_webhooks"(p_stream_id integer, p_tenant text, p_owner text, p_hold boolean)
RETURNS integer
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
PLANNER (no_jit) AS $$
DECLARE
  v_of_keys CONSTANT boolean := p_tenant IS NOT NULL AND starts_with(p_owner, 'key_');
BEGIN
  IF p_hold THEN
    IF current_setting('transaction_isolation') NOT IN ('read committed', 'read uncommitted') THEN
      RAISE EXCEPTION 'webhooks are counted at READ COMMITTED only' USING ERRCODE = 'MR001';
    END IF;
    PERFORM pg_advisory_xact_lock(hashtextextended('"millrace".webhooks ' ||
      CASE WHEN p_owner IS NULL OR v_of_keys THEN p_tenant ELSE p_owner END, 0));
  END IF;
  IF p_owner IS NULL THEN
    RETURN (SELECT count(*) FROM "millrace"."webhooks" w
      WHERE w.stream_id = p_stream_id AND w.tenant = p_tenant AND w.owner IS NULL);
  ELSIF v_of_keys THEN
    RETURN (SELECT count(*) FROM "millrace"."webhooks" w
      WHERE w.tenant = p_tenant AND starts_with(w.owner, 'key_') AND NOT "millrace"."has_expired"(w, clock_timestamp()));
  END IF;
  RETURN (SELECT count(*) FROM "millrace"."webhooks" w
    WHERE w.owner = p_owner AND NOT "millrace"."has_expired"(w, clock_timestamp()));
END
$$;
