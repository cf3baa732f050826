-- The small claim of a forwarder: a few new events in one stream, after the caller's position, for tenants' webhooks that have nothing
-- older to send. It looks for no retries and no lost workers. If it meets anything else, it has written nothing yet, and makes the
-- full claim instead: claim_webhooks_and_events, which explains the arguments.
--
-- The result is a list of texts between \x1E, which JSON can't contain: see src/webhooks/engine/claim/small-claim.ts.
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
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
PLANNER (cached_plan, index_scans, index_order, nested_loops) AS $$
DECLARE
  -- pairs of an event and a webhook; for more, the full claim is cheaper
  v_room integer := least(16, p_page_events, p_tenant_limit / 4);
  v_lag CONSTANT bigint := 2048; -- as in the full claim
  v_found record;
  v_horizon record;
  v_row record;
  v_full record;
  v_has_lock boolean;
  -- the webhooks to lease, with the offset to read after and the last event of each
  v_ids text[];
  v_rows tid[];
  v_offsets bigint[];
  v_heads bigint[];
  v_busy json[];
  v_events text[];
  v_last_event bigint;
  -- when a lease of another worker ends, or a retry that such a worker may have left is due
  v_look_at timestamptz;
  v_held boolean;
  v_missed boolean;
  v_more boolean;
  v_until timestamptz;
  v_webhooks text;
  v_pages text;
BEGIN
  <<small>>
  BEGIN
    -- 1. Prepare. Webhooks without a tenant need no claim while the caller holds them. Tokens of one worker begin alike.
    SELECT i.id, "millrace"."belongs_to_environment"(i.environment, i.database_identity, p_environment) AS is_ours,
        ARRAY(SELECT w.lease_until > now() AND w.lease_token::text ^@ left(p_token::text, 18) FROM "millrace"."webhooks" w
          WHERE w.stream_id = p_stream_id AND w.tenant IS NULL AND "millrace"."is_active"(w)
          ORDER BY "millrace"."format_key"(w.stream_id, w.format) LIMIT 16) AS shared
      INTO v_found FROM "millrace"."installation" i;
    EXIT small WHEN (v_found.is_ours AND true = ALL (v_found.shared) AND cardinality(v_found.shared) < 16
      AND current_setting('transaction_isolation') = 'read committed') IS NOT TRUE;

    -- 2. Compute the horizon. Events are only read after this, with a newer snapshot, so none below it is missed.
    v_horizon := "millrace"."claim_horizon"(p_stream_id);
    -- The loop fetches ahead, so it would only notice a burst after looking up 60 webhooks.
    IF v_horizon.o_horizon - p_position > v_room THEN
      PERFORM FROM "millrace"."events" e WHERE e.stream_id = p_stream_id AND e."offset" > p_position ORDER BY e."offset" OFFSET greatest(v_room, 0) LIMIT 1;
      EXIT small WHEN FOUND;
    END IF;

    -- 3. Read the events with their webhooks, and lock the free ones.
    FOR v_row IN
      SELECT e."offset", e.tenant, e.type, e.key, e.published_at, e.headers, e.data, w.*
        FROM "millrace"."events" e
        -- BETWEEN, `= ANY` and the order by tenant select the indexes of tenants
        LEFT JOIN LATERAL (
          SELECT w.ctid AS row, w.id, w."offset" AS done, w.lease_token, w.lease_until, w.due_at,
              "millrace"."format_key"(w.stream_id, w.format) AS format_key,
              "millrace"."takes_events"(w) AND NOT "millrace"."has_expired"(w, now()) AND c.o_can AS is_open,
              (SELECT n."offset" FROM "millrace"."events" n WHERE n.stream_id = p_stream_id AND n.tenant = ANY (ARRAY[e.tenant])
                  AND n."offset" > coalesce(CASE WHEN w.lease_token IS NOT NULL THEN (p_positions -> w.id)::bigint END, w."offset")
                ORDER BY n.tenant, n."offset" LIMIT 1) AS first_unread
            FROM "millrace"."webhooks" w CROSS JOIN LATERAL "millrace"."can_decrypt"(w.id, w.sealed_auth, w.sealed_headers, p_key_ids) c
            WHERE w.stream_id = p_stream_id AND w.tenant BETWEEN e.tenant AND e.tenant AND "millrace"."is_active"(w)
            ORDER BY w.tenant) w ON true
        WHERE e.stream_id = p_stream_id AND e."offset" > p_position ORDER BY e."offset"
    LOOP
      IF v_row."offset" > v_horizon.o_horizon THEN
        v_held := v_horizon.o_horizon < v_horizon.o_last;
        EXIT;
      END IF;
      v_room := v_room - 1;
      EXIT small WHEN v_room < 0 OR v_row.lease_until <= now();
      IF v_row.format_key <> '' THEN
        CONTINUE WHEN v_row.format_key <> ALL ("millrace"."known_formats"(p_format_keys));
      END IF;
      IF (v_row.lease_token IS NULL AND v_row.done < v_row."offset") IS NOT TRUE THEN
        -- Another worker may die, and leave its lease or its retries.
        IF (v_row.lease_token::text ^@ left(p_token::text, 18)) IS NOT TRUE THEN
          v_look_at := least(v_look_at, coalesce(v_row.lease_until, v_row.due_at));
        END IF;
        CONTINUE WHEN (v_row.done < v_row."offset") IS NOT TRUE;
        v_busy := v_busy || json_build_array(v_row.id, v_row."offset", CASE WHEN v_row.first_unread > p_position THEN v_row.tenant END);
        CONTINUE WHEN NOT p_positions ? v_row.id;
      ELSIF v_row.id = ANY (v_ids) THEN
        v_heads[array_position(v_ids, v_row.id)] := v_row."offset";
      ELSE
        EXIT small WHEN NOT v_row.is_open OR v_row.first_unread <= p_position;
        -- a row that has changed since has another ctid
        SELECT w.ctid = v_row.row INTO v_has_lock FROM "millrace"."webhooks" w WHERE w.ctid = v_row.row FOR UPDATE SKIP LOCKED;
        IF v_has_lock IS NOT TRUE OR v_row.first_unread < v_row."offset" THEN
          -- Usually, another forwarder is just claiming it. The position stays, so that the next claim finds out.
          v_missed := true;
          CONTINUE;
        END IF;
        v_ids := v_ids || v_row.id;
        v_rows := v_rows || v_row.row;
        v_offsets := v_offsets || v_row."offset" - 1;
        v_heads := v_heads || v_row."offset";
      END IF;
      CONTINUE WHEN v_row."offset" = v_last_event;
      EXIT small WHEN pg_column_size(v_row.data) > 65536 OR octet_length(v_row.data::text) > 65536; -- 64 KiB: see tenant_pages
      v_last_event := v_row."offset";
      v_events := v_events || ARRAY[json_build_array(v_row."offset", v_row.tenant, v_row.type, v_row.key,
        encode(timestamptz_send(v_row.published_at), 'hex'), v_row.headers::text)::text, v_row.data::text];
    END LOOP;

    -- 4. Lease.
    IF v_ids IS NOT NULL THEN
      v_until := clock_timestamp() + p_lease_ms * interval '1 millisecond';
      SET LOCAL synchronous_commit = off;
      PERFORM "millrace"."lease_webhooks"(v_rows, p_token, v_until);
      INSERT INTO "millrace"."webhook_leases" (token, webhook_ids, held, ends_at, stream_id, horizon, graced_ids)
        VALUES (p_token, v_ids, cardinality(v_ids), v_until, p_stream_id, v_last_event, CASE WHEN p_has_grace THEN '{}'::text[] END);
      v_webhooks := coalesce("millrace"."describe_few_webhooks"(v_ids, v_offsets, v_heads), "millrace"."describe_webhooks"(v_ids, v_offsets, v_heads));
    END IF;

    -- 5. Let the backlog follow, as the full claim does, and report.
    IF v_missed IS NULL AND v_horizon.o_horizon / v_lag > p_position / v_lag THEN
      v_more := "millrace"."trail_positions"(
        ARRAY[p_stream_id], ARRAY[p_position], ARRAY[v_horizon.o_horizon], ARRAY[v_horizon.o_horizon], '{}', false, v_lag, interval '36 hours');
    END IF;
    RETURN array_to_string(ARRAY[json_build_array(v_found.id, v_horizon.o_horizon, v_missed, v_held, v_more, v_busy,
      ceil(extract(epoch FROM v_look_at - clock_timestamp()) * 1000))::text, v_webhooks] || v_events, E'\x1E', '');
  END;

  v_full := "millrace"."claim_webhooks_and_events"(false, ARRAY[p_stream_id], ARRAY[p_position], '{}', p_token, p_lease_ms, p_has_grace,
    p_limit, p_tenant_limit, p_environment, p_key_ids, p_format_keys, p_page_events, p_page_bytes, p_positions);
  -- beside the rest, so that these large texts aren't escaped again
  v_webhooks := v_full.o_webhooks;
  v_pages := v_full.o_pages;
  v_full.o_webhooks := NULL;
  v_full.o_pages := NULL;
  RETURN concat(row_to_json(v_full), E'\x1E', v_webhooks, E'\x1E') || coalesce(v_pages, '');
END
$$;
