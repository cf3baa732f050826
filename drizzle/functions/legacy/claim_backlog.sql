-- claim_backlog_2, as find_work calls it if that began before it was replaced.
CREATE OR REPLACE FUNCTION "millrace"."claim_backlog"( p_token uuid, p_lease_ms integer, p_limit integer, p_timeout_ms integer, p_key_ids text[],
  OUT o_ids text[], OUT o_heads bigint[], OUT o_unreadable text[], OUT o_waiting integer, OUT o_more boolean, OUT o_held boolean )
LANGUAGE sql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
  SELECT o_ids, o_heads, o_unreadable, o_waiting, o_more, o_held FROM "millrace"."claim_backlog_2"(p_token, p_lease_ms, p_limit, p_timeout_ms, p_key_ids, '{}')
$$;
