-- flush_outcomes_2 for 0.7.0 and 0.8.0.
CREATE OR REPLACE FUNCTION "millrace"."flush_outcomes"(
  p_ids text[],
  p_tokens uuid[],
  p_offsets bigint[],
  p_flags integer[],
  p_versions bigint[],
  p_disable json,
  p_settled json,
  p_rows json,
  p_promote json,
  p_log json,
  p_success_counts integer[],
  p_successes text[],
  p_lease_ms integer,
  OUT o_news text,
  OUT o_busy text,
  OUT o_lost text
)
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  v_named record := "millrace"."named_flags"(p_ids, p_flags);
BEGIN
  SELECT * INTO o_news, o_busy, o_lost FROM "millrace"."flush_outcomes_2"(p_ids, p_tokens, p_offsets, v_named.o_releases, v_named.o_renews,
    v_named.o_succeeded, p_versions, v_named.o_flags, p_disable, p_settled, p_rows, p_promote, p_log, p_success_counts, p_successes, p_lease_ms);
END
$$;
