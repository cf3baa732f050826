-- Extends the short leases of these claims that have ended by 1.5 seconds, once. A lease also ends while Postgres is away, or
-- while a transaction locks its webhook. Its worker then has outcomes to save, and tries twice a second. Without the grace period,
-- the first claim after the outage would take the webhook, and send those events again. A lost worker lets it pass.
--
-- Claims call this before they take anything. Returns the webhooks that are locked, and so still have their grace period to come.
CREATE OR REPLACE FUNCTION "millrace"."grant_grace"(p_tokens uuid[]) RETURNS text[]
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
PLANNER (cached_plan, index_scans, nested_loops) AS $$
DECLARE
  v_until timestamptz := clock_timestamp() + interval '1.5 seconds';
  v_claim record;
  v_found record;
  v_granted text[];
  v_locked text[] := '{}';
BEGIN
  FOR v_claim IN
    SELECT l.token, l.webhook_ids, l.graced_ids FROM "millrace"."webhook_leases" l WHERE l.token = ANY (p_tokens) AND l.graced_ids IS NOT NULL
  LOOP
    -- a lease that lasts longer than a grace period was renewed, and gets another one the next time
    SELECT coalesce(array_agg(w.id) FILTER (WHERE w.id = ANY (v_claim.graced_ids)), '{}') AS graced,
        coalesce(array_agg(w.id) FILTER (WHERE w.lease_until <= now() AND w.id <> ALL (v_claim.graced_ids)), '{}') AS ended
      INTO v_found FROM unnest(v_claim.webhook_ids) AS i (id)
      JOIN LATERAL (SELECT * FROM "millrace"."webhooks" w WHERE w.id = i.id OFFSET 0) w
        ON w.lease_token = v_claim.token AND w.lease_until <= v_until;
    CONTINUE WHEN v_found.ended = '{}' AND cardinality(v_found.graced) = cardinality(v_claim.graced_ids);
    v_granted := '{}';
    PERFORM FROM "millrace"."webhook_leases" l WHERE l.token = v_claim.token AND l.graced_ids = v_claim.graced_ids FOR UPDATE SKIP LOCKED;
    IF FOUND THEN
      v_granted := ARRAY(
        SELECT w.id FROM "millrace"."webhooks" w
          WHERE w.id = ANY (v_found.ended) AND w.lease_token = v_claim.token AND w.lease_until <= now()
            AND (NOT "millrace"."has_refusals"() OR "millrace"."may_lease"(w.id)) FOR UPDATE SKIP LOCKED);
      UPDATE "millrace"."webhooks" w SET lease_until = v_until WHERE w.id = ANY (v_granted);
      UPDATE "millrace"."webhook_leases" l SET graced_ids = v_found.graced || v_granted WHERE l.token = v_claim.token;
    END IF;
    v_locked := v_locked || ARRAY(SELECT unnest(v_found.ended) EXCEPT SELECT unnest(v_granted));
  END LOOP;
  RETURN v_locked;
END
$$;
