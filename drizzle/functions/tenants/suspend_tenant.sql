-- Suspends or resumes a tenant. This marks each of its webhooks, which keep their own state. Returns the webhooks
-- that are currently being delivered to, at most 100. Null: there is no such tenant to resume. p_by is for audit_webhooks. It locks
-- the tenant's row before it lists the webhooks, so it also sees one that is just being created (ensure_tenant).
CREATE OR REPLACE FUNCTION "millrace"."suspend_tenant"(p_tenant text, p_suspended boolean, p_by json) RETURNS text[]
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  v_erasing boolean;
  v_ids text[];
  v_changed record;
BEGIN
  IF p_suspended THEN
    INSERT INTO "millrace"."tenants" (name) VALUES (p_tenant) ON CONFLICT DO NOTHING;
  END IF;
  UPDATE "millrace"."tenants" t
    SET suspended_at = CASE WHEN p_suspended THEN coalesce(t.suspended_at, clock_timestamp()) END
    WHERE t.name = p_tenant
    RETURNING t.erasing_since IS NOT NULL INTO v_erasing;
  IF NOT FOUND THEN
    RETURN NULL;
  END IF;
  IF v_erasing THEN
    RAISE EXCEPTION 'the tenant is being erased' USING ERRCODE = 'MR005';
  END IF;
  v_ids := ARRAY(SELECT w.o_id FROM "millrace"."webhooks_of_tenants"(ARRAY[p_tenant]) w);
  WITH changed AS (
    UPDATE "millrace"."webhooks" w SET suspended = p_suspended, updated_at = clock_timestamp()
      WHERE w.id = ANY (v_ids) AND w.suspended <> p_suspended RETURNING w.id, w.stream_id, w.tenant
  )
  SELECT array_agg(c.id) AS ids, array_agg(c.stream_id) AS stream_ids, array_agg(c.tenant) AS tenants INTO v_changed FROM changed c;
  PERFORM "millrace"."audit_webhooks"('webhook.updated', p_by, '{suspended}', v_changed.ids, v_changed.stream_ids, v_changed.tenants, NULL);
  PERFORM "millrace"."wake_webhook"(w.id) FROM "millrace"."webhooks" w
    WHERE w.id = ANY (v_ids) AND (NOT p_suspended OR w.lease_until > clock_timestamp());
  RETURN ARRAY(
    SELECT w.id FROM "millrace"."webhooks" w
      WHERE w.id = ANY (v_ids) AND w.lease_until > clock_timestamp() LIMIT 100);
END
$$;
