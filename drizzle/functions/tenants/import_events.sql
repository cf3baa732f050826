-- Inserts events of a tenant that is moving to this database, with their original offsets, times and texts. They
-- come from the other database as JSON. Their data is a string, because nested JSON doesn't always stay byte for
-- byte the same. Their idempotency keys are copied, too, so that a repeated publish still stores nothing. An empty
-- origin means none; an earlier release sends no such field.
CREATE OR REPLACE FUNCTION "millrace"."import_events"(p_tenant text, p_stream text, p_events text, p_keys text) RETURNS void
LANGUAGE plpgsql VOLATILE SECURITY DEFINER SET search_path = pg_catalog, pg_temp
PLANNER (no_jit) AS $$
DECLARE
  v_stream_id CONSTANT integer := "millrace"."ensure_stream"(p_stream);
BEGIN
  PERFORM "millrace"."assert_caller"('"millrace"."import_events"');
  -- the tenant doesn't belong to this database yet: see refuse_elsewhere
  PERFORM set_config('millrace.arriving', p_tenant, true);
  -- These events may be older than the stream's start. The row stays locked, so advance_start can't pass them before they are visible.
  UPDATE "millrace"."streams" s SET starts_after = 0 WHERE s.id = v_stream_id;
  INSERT INTO "millrace"."events" (stream_id, "offset", type, key, data, headers, published_at, tenant, origin)
    SELECT v_stream_id, e."offset", e.type, e.key, e.data::json, e.headers::json, e.published_at,
        p_tenant, nullif(coalesce(e.origin, 'unknown'), '')
      FROM json_to_recordset(p_events::json) AS e (
        "offset" bigint, type text, key text, data text, headers text, published_at timestamptz, origin text);
  INSERT INTO "millrace"."publish_keys" (stream_id, key, content_hash, tenant, offsets, expires_at)
    SELECT v_stream_id, k.key, k.content_hash, k.tenant, k.offsets, k.expires_at
      FROM json_populate_recordset(NULL::"millrace"."publish_keys", p_keys::json) k
    ON CONFLICT DO NOTHING;
END
$$;

REVOKE ALL ON FUNCTION "millrace"."import_events"(text, text, text, text) FROM PUBLIC;
