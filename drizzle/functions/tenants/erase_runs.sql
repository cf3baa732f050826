-- Cancels and deletes up to p_limit runs of a tenant (R9), its schedules, and the dedupe keys of its earlier runs. Returns whether
-- any are left, including runs that the others have started meanwhile. erase_tenant has locked the tenant's row.
CREATE OR REPLACE FUNCTION "millrace"."erase_runs"(p_tenant text, p_limit integer) RETURNS boolean
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
PLANNER (index_walk) AS $$
DECLARE
  v_run record;
BEGIN
  -- first, to wait for one that is firing
  DELETE FROM "millrace"."schedules" s WHERE s.tenant = p_tenant;
  PERFORM "millrace"."forget_runs"(ARRAY(
    SELECT r.id FROM "millrace"."runs" r WHERE r.tenant BETWEEN p_tenant AND p_tenant ORDER BY r.tenant DESC, r.id DESC LIMIT p_limit));
  FOR v_run IN
    DELETE FROM "millrace"."dedupe_tenants" t WHERE t.ctid = ANY (ARRAY(
      SELECT o.ctid FROM "millrace"."dedupe_tenants" o WHERE o.tenant = p_tenant LIMIT p_limit)) RETURNING t.*
  LOOP
    -- both forms: see assign_shared_keys
    DELETE FROM "millrace"."dedupe_keys" k WHERE k.queue_id = v_run.queue_id
      AND k.key IN (v_run.key, "millrace"."stored_dedupe_key"(v_run.key, p_tenant)) AND k.message_id = v_run.message_id;
  END LOOP;
  DELETE FROM "millrace"."cancellations" c WHERE c.tenant = p_tenant;
  -- with the lock of pass_turn, so that no claim waits for these rows
  PERFORM pg_advisory_xact_lock("millrace"."key_lock"(t.queue_id, E'\nturns')) FROM "millrace"."queue_turns" t WHERE t.tenant = p_tenant;
  DELETE FROM "millrace"."queue_turns" t WHERE t.tenant = p_tenant;
  RETURN EXISTS (SELECT FROM "millrace"."runs" r WHERE r.tenant = p_tenant)
    OR EXISTS (SELECT FROM "millrace"."dedupe_tenants" t WHERE t.tenant = p_tenant);
END
$$;
