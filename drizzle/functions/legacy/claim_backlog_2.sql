-- For calls of `find_work` that began before 0.9.0 replaced it.
CREATE OR REPLACE FUNCTION "millrace"."claim_backlog_2"(
  p_token uuid,
  p_lease_ms integer,
  p_limit integer,
  p_timeout_ms integer,
  p_key_ids text[],
  INOUT p_horizons jsonb,
  OUT o_ids text[],
  OUT o_heads bigint[],
  OUT o_unreadable text[],
  OUT o_waiting integer,
  OUT o_more boolean,
  OUT o_held boolean
)
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
  SELECT * INTO p_horizons, o_ids, o_heads, o_unreadable, o_waiting, o_more, o_held
    FROM "millrace"."claim_backlog_3"(p_token, p_lease_ms, p_limit, p_timeout_ms, p_key_ids, "millrace"."known_formats_2"(p_key_ids), p_horizons);
END
$$;
