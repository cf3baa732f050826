-- claim_webhooks_for_news_2 for 0.8.0. The second text of the result has the webhooks, and the later ones have users' data.
CREATE OR REPLACE FUNCTION "millrace"."claim_webhooks_for_news"(
  p_stream_id integer,
  p_position bigint,
  p_token uuid,
  p_lease_ms integer,
  p_has_grace boolean,
  p_limit integer,
  p_tenant_limit integer,
  p_environment text,
  p_key_ids text[],
  p_format_keys text[],
  p_page_events integer,
  p_page_bytes integer,
  p_positions jsonb
) RETURNS text
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  v_texts text[] := string_to_array("millrace"."claim_webhooks_for_news_2"(p_stream_id, p_position, p_token, p_lease_ms, p_has_grace, p_limit,
    p_tenant_limit, p_environment, p_key_ids, p_format_keys, p_page_events, p_page_bytes, p_positions), E'\x1E');
BEGIN
  v_texts[2] := "millrace"."with_saturating_count"(v_texts[2]);
  RETURN array_to_string(v_texts, E'\x1E');
END
$$;
