-- Leases up to p_limit webhooks for a drain: those in the backlog and those with a due retry, whichever has waited
-- longest. It leaves out those with a timeout above p_timeout_ms, and those with a secret that none of p_key_ids can
-- decrypt (o_unreadable). A webhook stays in the backlog until a later call finds it done, so nothing is lost if the drain
-- is killed.
--
-- It only looks at the formats that p_key_ids lists (W11), each with the same chance to come first.
--
-- o_waiting: how many more there are for other drains, counted up to 20. o_more: call again at once. o_held: an open
-- transaction holds back some work. p_horizons: see fill_backlog_2.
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
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
PLANNER (cached_plan, index_scans, index_order, nested_loops) AS $$
DECLARE
  v_formats text[] := "millrace"."known_formats"(p_key_ids);
  v_turn integer := 1 + floor(random() * cardinality(v_formats)::double precision);
  v_webhook record;
  v_events record;
  v_computed integer[] := '{}';
  v_row tid;
  v_rows tid[] := '{}';
  v_idle text[] := '{}';
  v_moves boolean := false;
  v_waiting text[] := '{}';
  v_ended uuid[];
  v_until timestamptz := clock_timestamp() + p_lease_ms * interval '1 millisecond';
  v_now timestamptz := clock_timestamp();
BEGIN
  o_ids := '{}';
  o_heads := '{}';
  o_unreadable := '{}';
  o_more := false;
  o_held := false;
  FOR v_webhook IN
    SELECT c.id, c.listed, c.listed AND c.due_at >= now() AS is_new, w.stream_id, w.tenant, w."offset", w.timeout_ms, w.lease_version,
        -- a row under another format is moved to the right one
        coalesce(w.state = 'active' AND NOT w.suspended AND "millrace"."format_key"(w.stream_id, w.format) = k.format, false) AS active,
        coalesce(w.due_at <= v_now, false) AS due,
        -- earlier releases don't list 'credentials', and would send requests without them
        (w.credentials_origin IS NULL OR p_key_ids @> array_remove(ARRAY['credentials',
          substring(w.sealed_auth, '^v1[.]([^.]+)'), substring(w.sealed_headers, '^v1[.]([^.]+)')], NULL))
          -- nor do they list 'large filters', and would send every event
          AND ('large filters' = ANY (p_key_ids) OR "millrace"."is_large_filter"(w.filter) IS NOT TRUE) AS opens,
        w.saturated AND w.due_at IS NOT NULL AS saturated
      FROM unnest(v_formats[v_turn:] || v_formats[:v_turn - 1]) AS k (format)
      CROSS JOIN LATERAL (
        (SELECT b.webhook_id AS id, b.due_at, true AS listed FROM "millrace"."backlog" b
          WHERE b.format = k.format AND b.due_at <= v_now ORDER BY b.due_at)
        UNION ALL
        (SELECT w.id, w.due_at, false FROM "millrace"."webhooks" w
          WHERE "millrace"."format_key"(w.stream_id, w.format) = k.format AND w.state = 'active' AND w.due_at <= v_now
          ORDER BY w.due_at)
        ORDER BY due_at
      ) c
      LEFT JOIN LATERAL (SELECT * FROM "millrace"."webhooks" w WHERE w.id = c.id OFFSET 0) w ON true
      -- an expired subscription keeps its row until it is renewed or deleted
      WHERE (w.lease_until IS NULL OR w.lease_until <= v_now) AND (w.expires_at IS NULL OR w.expires_at > v_now)
  LOOP
    CONTINUE WHEN v_webhook.id = ANY (o_ids) OR v_webhook.id = ANY (v_waiting);
    v_events := "millrace"."events_after"(v_webhook.stream_id, v_webhook.tenant, v_webhook."offset");
    IF NOT v_webhook.active OR (NOT v_webhook.due AND (v_webhook.saturated OR v_events.o_first IS NULL)) THEN
      CONTINUE WHEN NOT v_webhook.listed;
      v_idle := v_idle || v_webhook.id;
      o_more := cardinality(v_idle) >= 2000;
      EXIT WHEN o_more;
      CONTINUE;
    END IF;
    IF (v_events.o_first <= (p_horizons ->> v_webhook.stream_id::text)::bigint) IS NOT TRUE AND v_webhook.stream_id <> ALL (v_computed) THEN
      p_horizons := p_horizons || jsonb_build_object(v_webhook.stream_id, ("millrace"."horizon"(v_webhook.stream_id)).o_horizon);
      v_computed := v_computed || v_webhook.stream_id;
    END IF;
    IF NOT v_webhook.due AND v_events.o_first > (p_horizons ->> v_webhook.stream_id::text)::bigint THEN
      o_held := true;
    ELSIF NOT v_webhook.opens OR EXISTS (
      SELECT FROM "millrace"."webhook_secrets" k
        WHERE k.webhook_id = v_webhook.id AND (k.expires_at IS NULL OR k.expires_at > now())
          AND k.sealed ^@ 'v1.' AND split_part(k.sealed, '.', 2) <> ALL (p_key_ids)
    ) THEN
      o_unreadable := (o_unreadable || v_webhook.id)[1:20];
    ELSIF cardinality(o_ids) >= p_limit OR v_webhook.timeout_ms > p_timeout_ms THEN
      v_waiting := v_waiting || v_webhook.id;
      EXIT WHEN cardinality(v_waiting) >= 20;
    ELSE
      -- another worker may have held or changed it since the snapshot
      SELECT w.ctid INTO v_row FROM "millrace"."webhooks" w
        WHERE w.id = v_webhook.id AND w.lease_version = v_webhook.lease_version AND w.state = 'active' AND NOT w.suspended
          AND (w.lease_until IS NULL OR w.lease_until <= v_now)
        FOR UPDATE SKIP LOCKED;
      o_held := o_held OR NOT FOUND;
      CONTINUE WHEN NOT FOUND;
      v_rows := v_rows || v_row;
      v_moves := v_moves OR NOT v_webhook.is_new;
      o_ids := o_ids || v_webhook.id;
      o_heads := o_heads || v_events.o_last;
    END IF;
  END LOOP;
  o_waiting := cardinality(v_waiting);

  IF o_ids <> '{}' THEN
    PERFORM "millrace"."lease_webhooks"(v_rows, p_token, v_until);
    INSERT INTO "millrace"."webhook_leases" (token, webhook_ids, held, ends_at)
      VALUES (p_token, o_ids, cardinality(o_ids), v_until);
  END IF;
  -- a row that was added just now is at the end already, unless others came with it and have to wait
  IF v_moves OR v_idle <> '{}' OR o_waiting > 0 AND o_ids <> '{}' THEN
    PERFORM "millrace"."move_in_backlog"(o_ids || v_idle);
  END IF;
  SELECT array_agg(l.token) INTO v_ended FROM "millrace"."webhook_leases" l WHERE l.ends_at <= now();
  -- forwarders don't read the backlog, so the claims of dead workers are kept for them while there is work
  IF v_ended IS NOT NULL THEN
    o_held := NOT "millrace"."review_leases"(v_ended, ARRAY(
      SELECT b.webhook_id FROM "millrace"."webhook_leases" l
        CROSS JOIN LATERAL (SELECT b.webhook_id FROM "millrace"."backlog" b WHERE b.webhook_id = ANY (l.webhook_ids) OFFSET 0) b
        WHERE l.token = ANY (v_ended))) OR o_held;
  END IF;
END
$$;
