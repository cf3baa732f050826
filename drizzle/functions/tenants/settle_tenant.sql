-- From now on, a tenant belongs to this database: it was placed here, has arrived, or stays after all. Deliveries
-- of its events continue.
CREATE OR REPLACE FUNCTION "millrace"."settle_tenant"(p_tenant text, p_tag text) RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  v_ids text[];
BEGIN
  INSERT INTO "millrace"."placements" (tenant, tag, database, away)
    SELECT p_tenant, p_tag, i.database_name, false FROM "millrace"."installation" i
    ON CONFLICT (tenant) DO UPDATE SET database = excluded.database, away = false, held_until = NULL, untold = false;
  -- deliveries that import_tenant has postponed
  UPDATE "millrace"."deliveries" d
    SET due_at = d.due_at - CASE WHEN d.due_at > now() + interval '1200 hours' THEN interval '2400 hours' ELSE interval '0' END,
      -- a try by hand may have made the postponed time its plan
      planned_at = d.planned_at - CASE WHEN d.planned_at > now() + interval '1200 hours' THEN interval '2400 hours' ELSE interval '0' END
    FROM "millrace"."shared_trouble"(p_tenant) t
    WHERE d.webhook_id = t.delivery ->> 'webhook_id' AND d."offset" = t."offset"
      AND greatest(d.due_at, d.planned_at) > clock_timestamp() + interval '50 days';
  WITH going_on AS (
    UPDATE "millrace"."webhooks" w SET suspended = false, lease_version = w.lease_version + 1, saturated = false,
        due_at = (SELECT min(d.due_at) FROM "millrace"."deliveries" d WHERE d.webhook_id = w.id AND d.state = 'retrying')
      WHERE (w.tenant = p_tenant AND w.suspended AND NOT EXISTS (
          SELECT FROM "millrace"."tenants" t
            WHERE t.name = p_tenant AND (t.suspended_at IS NOT NULL OR t.erasing_since IS NOT NULL)))
        OR (w.tenant IS NULL AND (w.suspended OR w.due_at > clock_timestamp() + interval '50 days' OR w.id IN (
          SELECT t.delivery ->> 'webhook_id' FROM "millrace"."shared_trouble"(p_tenant) t)))
      RETURNING w.id
  )
  SELECT array_agg(g.id) INTO v_ids FROM going_on g;
  PERFORM "millrace"."wake_webhook"(i) FROM unnest(v_ids) AS i;
END
$$;
