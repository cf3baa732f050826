-- An upgraded database can have dedupe keys without their tenant. This gives each of these keys to the tenant whose message has it, so that
-- the key still holds for that tenant, and for nobody else. Call it before you take a key. The arrays are parallel.
--
-- A tenant leaves the key of another tenant alone, so it never waits for that tenant's transaction.
CREATE OR REPLACE FUNCTION "millrace"."assign_shared_keys"(p_queue_id integer, p_keys text[], p_tenants text[]) RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
PLANNER (index_walk) AS $$
DECLARE
  v_key record;
  v_owner text;
BEGIN
  FOR v_key IN
    SELECT u.key, u.tenant, k.message_id FROM unnest(p_keys, p_tenants) AS u (key, tenant)
      CROSS JOIN LATERAL (SELECT k.message_id FROM "millrace"."dedupe_keys" k WHERE k.queue_id = p_queue_id AND k.key = u.key OFFSET 0) k
      ORDER BY u.key
  LOOP
    v_owner := coalesce(
      (SELECT r.tenant FROM "millrace"."runs" r WHERE r.id = v_key.message_id),
      (SELECT t.tenant FROM "millrace"."dedupe_tenants" t WHERE t.tenant = v_key.tenant AND t.message_id = v_key.message_id), '');
    CONTINUE WHEN v_owner = '' OR v_owner <> nullif(v_key.tenant, '');
    WITH gone AS (
      DELETE FROM "millrace"."dedupe_keys" k WHERE k.queue_id = p_queue_id AND k.key = v_key.key AND k.message_id + 0 = v_key.message_id
        RETURNING k.*
    )
    INSERT INTO "millrace"."dedupe_keys" (queue_id, key, message_id, expires_at, until_done, unless_failed, first_sent_at, event_offset)
      SELECT g.queue_id, "millrace"."stored_dedupe_key"(g.key, v_owner), g.message_id, g.expires_at, g.until_done, g.unless_failed,
          g.first_sent_at, g.event_offset
        FROM gone g
      ON CONFLICT DO NOTHING;
  END LOOP;
END
$$;
