-- Public: see docs/reference/sql.md. Publishes an event in the caller's transaction, and returns its offset.
--
-- `anycompatible` takes text, json and jsonb without overloads, and reads a literal or an untyped parameter as text.
--
-- It also takes the caller's own types, whose code would run here with the owner's rights: PL/pgSQL checks a domain again as
-- soon as it gets the argument, and a cast can be any function. So this is plain SQL, and only passes on the value's text.
CREATE OR REPLACE FUNCTION "millrace"."publish_event"(
  stream text,
  type text,
  data anycompatible,
  key text DEFAULT NULL,
  tenant text DEFAULT NULL,
  headers jsonb DEFAULT NULL,
  idempotency_key text DEFAULT NULL
) RETURNS bigint
LANGUAGE sql VOLATILE SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
  SELECT "millrace"."publish_text"(stream, type, concat(data), pg_typeof(data), data IS NULL,
    key, tenant, headers, idempotency_key)
$$;

REVOKE ALL ON FUNCTION "millrace"."publish_event" FROM PUBLIC;
