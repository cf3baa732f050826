-- Leases up to p_limit webhooks for a drain, as waiting_webhooks finds them. p_formats is from known_formats (W11).
-- A webhook stays in the backlog until a later call finds it done, so nothing is lost if the drain is killed.
--
-- o_waiting: how many more there are for other drains, counted up to 20. o_more: call again at once. o_held: an open
-- transaction holds back some work. p_horizons: see refresh_backlog.
CREATE OR REPLACE FUNCTION "millrace"."claim_backlog"(
  p_token uuid,
  p_lease_ms integer,
  p_limit integer,
  p_timeout_ms integer,
  p_key_ids text[],
  p_formats text[],
  INOUT p_horizons jsonb,
  OUT o_ids text[],
  OUT o_heads bigint[],
  OUT o_unreadable text[],
  OUT o_waiting integer,
  OUT o_more boolean,
  OUT o_held boolean
)
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
PLANNER (cached_plan, index_scans, index_order, nested_loops) AS $$
DECLARE
  v_until timestamptz := clock_timestamp() + p_lease_ms * interval '1 millisecond';
  v_found record;
  v_ended uuid[] := "millrace"."ended_leases"();
BEGIN
  IF v_ended IS NOT NULL THEN
    PERFORM "millrace"."grant_grace"(v_ended);
  END IF;
  v_found := "millrace"."waiting_webhooks"(p_formats, p_key_ids, true, NULL, NULL, p_limit, p_timeout_ms, p_horizons);
  p_horizons := v_found.p_horizons;
  o_ids := v_found.o_ids;
  o_heads := '{}';
  o_unreadable := v_found.o_unreadable;
  o_waiting := v_found.o_waiting;
  o_more := v_found.o_more;
  o_held := v_found.o_held;
  IF o_ids <> '{}' THEN
    o_heads := ARRAY(
      SELECT (SELECT ("millrace"."events_after"(w.stream_id, w.tenant, w."offset")).o_last FROM "millrace"."webhooks" w WHERE w.id = i.id)
        FROM unnest(o_ids) AS i (id));
    PERFORM "millrace"."lease_webhooks"(v_found.o_rows, p_token, v_until);
    INSERT INTO "millrace"."webhook_leases" (token, webhook_ids, held, ends_at)
      VALUES (p_token, o_ids, cardinality(o_ids), v_until);
  END IF;
  IF v_found.o_stale <> '{}' THEN
    PERFORM "millrace"."move_in_backlog"(v_found.o_stale);
  END IF;
  -- forwarders that listen rarely read the backlog, so the claims of dead workers are kept for them while there is work
  IF v_ended IS NOT NULL THEN
    o_held := NOT "millrace"."review_leases"(v_ended, ARRAY(
      SELECT b.webhook_id FROM "millrace"."webhook_leases" l
        CROSS JOIN LATERAL (SELECT b.webhook_id FROM "millrace"."backlog" b WHERE b.webhook_id = ANY (l.webhook_ids) OFFSET 0) b
        WHERE l.token = ANY (v_ended))) OR o_held;
  END IF;
END
$$;
