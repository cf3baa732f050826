-- claim_webhooks_and_events_2 for 0.7.0 and 0.8.0, which list their formats and 'short lease' among the ids of their keys.
CREATE OR REPLACE FUNCTION "millrace"."claim_webhooks_and_events"(
  p_all boolean,
  p_stream_ids integer[],
  p_routed bigint[],
  p_ids text[],
  p_token uuid,
  p_lease_ms integer,
  p_limit integer,
  p_tenant_limit integer,
  p_environment text,
  p_key_ids text[],
  p_page_events integer,
  p_page_bytes integer,
  p_positions jsonb,
  OUT o_webhooks text,
  OUT o_pages text,
  OUT o_unreadable text,
  OUT o_busy text,
  OUT o_elsewhere text,
  OUT o_routed text,
  OUT o_more boolean,
  OUT o_held boolean,
  OUT o_active text,
  OUT o_next_due_in_ms bigint,
  OUT o_installation_id text,
  OUT o_environment text,
  OUT o_ours boolean
)
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
  SELECT * INTO o_webhooks, o_pages, o_unreadable, o_busy, o_elsewhere, o_routed, o_more, o_held, o_active, o_next_due_in_ms,
      o_installation_id, o_environment, o_ours
    FROM "millrace"."claim_webhooks_and_events_2"(p_all, p_stream_ids, p_routed, p_ids, p_token, p_lease_ms, 'short lease' = ANY (p_key_ids),
      p_limit, p_tenant_limit, p_environment, p_key_ids, array_remove(p_key_ids, 'short lease'), p_page_events, p_page_bytes, p_positions);
  o_webhooks := "millrace"."with_saturating_count"(o_webhooks);
END
$$;
