-- Sees to it that workers are woken when the caller's transaction commits. p_waker says who does that:
--
-- - null: this transaction.
-- - 'relay': the same, and the result is `crowded` if the caller should start the relay: see leave_wake.
-- - '': the process that has begun it. The wake is only announced, in case that process ends first.
-- - a server_run: the session of a burst (src/postgres/db/burst-wakes.ts), if it is on this server. Then the result is the transaction's id, which
--   that session needs. In all other cases, the result is empty.
--
-- It is one expression, which Postgres puts in place of the call.
--
-- @param p_kind stream or queue
CREATE OR REPLACE FUNCTION "millrace"."wake_after_write"(p_kind text, p_name text, p_id integer, p_waker text) RETURNS text
LANGUAGE sql VOLATILE AS $$
  SELECT CASE
    WHEN p_waker OPERATOR(pg_catalog.=) "millrace"."server_run"() THEN pg_catalog.pg_current_xact_id()::pg_catalog.text
    WHEN p_waker OPERATOR(pg_catalog.=) '' THEN CASE WHEN "millrace"."announce_wake"(p_kind, p_name) IS NOT NULL THEN '' END
    WHEN p_kind OPERATOR(pg_catalog.=) 'queue' THEN "millrace"."wake_queue"(p_id)::pg_catalog.text
    ELSE "millrace"."wake_stream"(p_id)::pg_catalog.text
  END OPERATOR(pg_catalog.||) CASE WHEN p_waker OPERATOR(pg_catalog.=) 'relay'
    THEN coalesce(pg_catalog.current_setting(pg_catalog.btrim('"millrace"', '"') OPERATOR(pg_catalog.||) '.crowded', true), '') ELSE '' END
$$;
