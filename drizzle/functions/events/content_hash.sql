-- Checks an idempotency key, and returns the hash by which append recognizes a repeat of its event. It is the same as `contentHash` in
-- src/events/streams/append-events.ts, so that a repeat can come from the library or over HTTP.
CREATE OR REPLACE FUNCTION "millrace"."content_hash"(
  p_idempotency_key text,
  p_type text,
  p_key text,
  p_data text,
  p_headers jsonb,
  p_tenant text
) RETURNS text
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
  PERFORM "millrace"."assert_argument"(length(p_idempotency_key) BETWEEN 1 AND 256, 'idempotency_key must be 1 to 256 characters');
  RETURN encode(sha256(convert_to(to_json(ARRAY[[to_json(p_type), to_json(p_key), to_json(p_data),
    "millrace"."storable_headers"(p_headers - 'traceparent')::json, to_json(p_tenant)]])::text, 'UTF8')), 'hex');
END
$$;
