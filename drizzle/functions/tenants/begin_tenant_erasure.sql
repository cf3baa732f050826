-- Starts to erase a tenant, or finds that this has already started. From now on, nothing is sent to its webhooks,
-- its keys and sources are deleted, and it can't get new ones until it is erased. Events that are published after this stay.
-- Returns the webhooks that are currently being delivered to, at most 100.
CREATE OR REPLACE FUNCTION "millrace"."begin_tenant_erasure"(p_tenant text) RETURNS text[]
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  v_ids text[];
BEGIN
  INSERT INTO "millrace"."tenants" (name) VALUES (p_tenant) ON CONFLICT DO NOTHING;
  UPDATE "millrace"."tenants" t
    SET erasing_since = clock_timestamp(), erase_through = "millrace"."last_offset"(), notices_through = 0
    WHERE t.name = p_tenant AND t.erasing_since IS NULL;
  v_ids := ARRAY(SELECT w.o_id FROM "millrace"."webhooks_of_tenants"(ARRAY[p_tenant]) w);
  UPDATE "millrace"."webhooks" w SET suspended = true WHERE w.id = ANY (v_ids) AND NOT w.suspended;
  DELETE FROM "millrace"."sources" s WHERE s.tenant = p_tenant;
  DELETE FROM "millrace"."api_keys" k WHERE k.tenant = p_tenant;
  IF FOUND THEN
    PERFORM pg_notify(btrim('"millrace"', '"') || '.wake', 'k');
  END IF;
  PERFORM "millrace"."wake_webhook"(w.id) FROM "millrace"."webhooks" w
    WHERE w.id = ANY (v_ids) AND w.lease_until > clock_timestamp();
  -- if the caller doesn't finish, housekeeping continues within a minute
  PERFORM "millrace"."wake_stream"(s.id) FROM "millrace"."streams" s WHERE s.name = 'millrace.webhooks';
  RETURN ARRAY(
    SELECT w.id FROM "millrace"."webhooks" w
      WHERE w.id = ANY (v_ids) AND w.lease_until > clock_timestamp() LIMIT 100);
END
$$;
