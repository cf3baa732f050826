-- Rejects events of tenants that belong to another database, whoever publishes them. This trigger only exists in
-- databases that share an installation with others: see join_installation.
--
-- It runs after offsets were taken. So if it accepts an event while the tenant is just being paused for a move,
-- is_undecided knows about it. Events that Millrace publishes about a tenant's webhook are always accepted, because
-- they must not disturb deliveries or changes.
CREATE OR REPLACE FUNCTION "millrace"."refuse_elsewhere"() RETURNS trigger
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  v_arriving text := coalesce(current_setting('millrace.arriving', true), '');
BEGIN
  PERFORM "millrace"."assert_resident"(ARRAY(
    SELECT DISTINCT a.tenant FROM added a
      WHERE a.tenant <> v_arriving
        AND a.stream_id NOT IN (SELECT s.id FROM "millrace"."streams" s WHERE s.name IN ('millrace.webhooks', 'millrace.audit'))));
  RETURN NULL;
END
$$;
