-- Public: see docs/reference/sql.md. Publishes an event when the caller's transaction commits. publish_event explains why this is
-- plain SQL.
CREATE OR REPLACE FUNCTION "millrace"."publish_on_commit"(
  stream text,
  type text,
  data anycompatible,
  key text DEFAULT NULL,
  tenant text DEFAULT NULL,
  headers jsonb DEFAULT NULL,
  idempotency_key text DEFAULT NULL
) RETURNS void
LANGUAGE sql VOLATILE SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
  SELECT "millrace"."queue_event"(stream COLLATE "default", type, concat(data), pg_typeof(data), data IS NULL,
    key, tenant, headers, idempotency_key)
$$;

REVOKE ALL ON FUNCTION "millrace"."publish_on_commit" FROM PUBLIC;
