-- The step of write_outcomes for webhooks on which recover_deliveries was called (W22). p_held_ids are locked, and their deliveries are
-- written. The other arguments are those of write_outcomes.
CREATE OR REPLACE FUNCTION "millrace"."follow_recoveries"(p_held_ids text[], p_ids text[], p_flags jsonb, p_versions bigint[], p_rows json)
RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
PLANNER (index_walk, short_waits) AS $$
DECLARE
  -- harmlessStep of src/webhooks/engine/claim/versions.ts
  v_harmless_step CONSTANT integer := 65536;
  v_webhook record;
BEGIN
  FOR v_webhook IN
    SELECT w.id, w.recovery_version, array_position(p_ids, w.id) AS place FROM "millrace"."webhooks" w
      WHERE w.id = ANY (p_held_ids) AND w.recovery_version IS NOT NULL
  LOOP
    IF p_versions[v_webhook.place] < v_webhook.recovery_version THEN
      -- These requests were under way during the call. Their failures must neither undo it, nor give a unit a second head.
      PERFORM "millrace"."recover_delivery"(r.id, r."offset", d.unit, d.attempts)
        FROM json_to_recordset(p_rows) AS r (id text, "offset" bigint)
        CROSS JOIN LATERAL (SELECT * FROM "millrace"."deliveries" d WHERE d.webhook_id = r.id AND d."offset" = r."offset" OFFSET 0) d
        WHERE r.id = v_webhook.id AND d.state = 'retrying';
      CONTINUE;
    END IF;
    PERFORM FROM "millrace"."deliveries" d WHERE d.webhook_id = v_webhook.id AND d.state = 'retrying' ORDER BY d.due_at OFFSET 999 LIMIT 1;
    CONTINUE WHEN FOUND;
    -- describe_webhooks lists the units again. A worker that didn't get them takes no new events until it claims the webhook anew.
    UPDATE "millrace"."webhooks" w SET recovery_version = NULL, lease_version = w.lease_version
        + CASE WHEN w.ordering = 'key' AND p_flags -> w.id ? 'saturated' THEN v_harmless_step ELSE 0 END
      WHERE w.id = v_webhook.id;
  END LOOP;
END
$$;
