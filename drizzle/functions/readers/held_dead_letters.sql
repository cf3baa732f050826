-- Lists the offsets of the first p_limit dead letters of a webhook after p_after and up to p_through that hold their events (U2), in order.
-- A dead letter does that for 30 days, so that somebody can still redrive it.
--
-- Retention treats them as a reader of their own, of the kind 'dead letters'. As a part of the webhook's hold, they would be checked again
-- whenever the webhook moves.
CREATE OR REPLACE FUNCTION "millrace"."held_dead_letters"(p_webhook_id text, p_after bigint, p_through bigint, p_limit integer) RETURNS bigint[]
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp
PLANNER (index_walk) AS $$
BEGIN
  RETURN ARRAY(
    SELECT d."offset" FROM "millrace"."deliveries" d
      WHERE d.webhook_id = p_webhook_id AND d.state = 'dead' AND d."offset" > p_after AND d."offset" <= p_through
        AND d.updated_at > now() - interval '720 hours'
      ORDER BY d."offset" LIMIT p_limit);
END
$$;
