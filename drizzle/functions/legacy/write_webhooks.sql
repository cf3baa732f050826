-- For calls of `flush_outcomes` that began before 0.9.0 replaced it.
CREATE OR REPLACE FUNCTION "millrace"."write_webhooks"(
  p_held_ids text[],
  p_not_healthy text[],
  p_states text[],
  p_failing_since timestamptz[],
  p_disable_after timestamptz[],
  p_ids text[],
  p_offsets bigint[],
  p_flags integer[],
  p_versions bigint[],
  p_disable json,
  p_settled json,
  p_lease_ms integer,
  OUT o_news text,
  OUT o_kept text[],
  OUT o_types text[],
  OUT o_keys text[],
  OUT o_data text[]
)
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  v_named record := "millrace"."named_flags"(p_ids, p_flags);
BEGIN
  SELECT * INTO o_news, o_kept, o_types, o_keys, o_data FROM "millrace"."write_webhooks_2"(p_held_ids, p_not_healthy, p_states, p_failing_since,
    p_disable_after, p_ids, p_offsets, v_named.o_releases, v_named.o_renews, v_named.o_succeeded, p_versions, v_named.o_flags,
    v_named.o_exhausted, p_disable, p_settled, p_lease_ms);
END
$$;
