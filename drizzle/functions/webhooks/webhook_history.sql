-- Public: see docs/reference/sql.md. The changes of webhooks that millrace.audit still has, with their URLs.
CREATE OR REPLACE FUNCTION "millrace"."webhook_history"(for_tenant text DEFAULT NULL)
RETURNS TABLE (changed_at timestamptz, webhook_id text, tenant text, type text, fields text[], state text,
  by_kind text, by_name text, by_customer boolean, url_from text, url_to text)
LANGUAGE plpgsql STABLE SECURITY DEFINER SET search_path = pg_catalog, pg_temp
PLANNER (no_jit) SET plan_cache_mode = force_custom_plan AS $$
DECLARE
  v_tenant text COLLATE "default" := for_tenant;
  v_stream_id integer;
BEGIN
  PERFORM "millrace"."assert_caller"('"millrace"."webhook_history"');
  SELECT s.id INTO v_stream_id FROM "millrace"."streams" s WHERE s.name = 'millrace.audit';
  RETURN QUERY
    SELECT e.published_at, e.key, e.tenant, e.type, ARRAY(SELECT json_array_elements_text(e.data -> 'fields')), e.data ->> 'state',
        e.data -> 'by' ->> 'kind', e.data -> 'by' ->> 'name', (e.data -> 'by' ->> 'isCustomer')::boolean, c.old_url, c.new_url
      FROM "millrace"."events" e LEFT JOIN "millrace"."webhook_changes" c ON c."offset" = e."offset"
      WHERE e.stream_id = v_stream_id AND (v_tenant IS NULL OR e.tenant = v_tenant)
      ORDER BY e."offset";
END
$$;

REVOKE ALL ON FUNCTION "millrace"."webhook_history" FROM PUBLIC;
