-- Public: see docs/reference/sql.md. Sends a message in the caller's transaction, and returns its id. publish_event explains
-- why it only passes on the text of `data`.
CREATE OR REPLACE FUNCTION "millrace"."send_message"(
  queue text,
  data anycompatible,
  type text DEFAULT NULL,
  key text DEFAULT NULL,
  tenant text DEFAULT NULL,
  headers jsonb DEFAULT NULL,
  priority bigint DEFAULT NULL,
  delay_ms bigint DEFAULT NULL,
  at timestamptz DEFAULT NULL,
  max_attempts bigint DEFAULT NULL,
  lease_ms bigint DEFAULT NULL,
  dedupe_key text DEFAULT NULL,
  dedupe_window_ms bigint DEFAULT NULL,
  dedupe_mode text DEFAULT NULL
) RETURNS bigint
LANGUAGE sql VOLATILE SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
  SELECT "millrace"."send_text"(queue, concat(data), pg_typeof(data), data IS NULL, type, key, tenant,
    headers, priority, delay_ms, at, max_attempts, lease_ms, dedupe_key, dedupe_window_ms, dedupe_mode)
$$;

REVOKE ALL ON FUNCTION "millrace"."send_message" FROM PUBLIC;
