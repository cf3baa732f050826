-- The phase of claim_webhooks_and_events that decides about each webhook in p_wanted, and locks those to lease.
-- It changes no row. An empty list and false may be null in its results, because each assignment costs every event.
--
-- A free webhook with work that isn't taken must be found again, or its event would be lost. So either p_ends comes back below
-- that event, or the webhook is in o_deferred, or o_missed has the claim repeated.
--
-- A webhook is only leased if its row is unchanged when it is locked: another worker may have held it since the
-- snapshot, and using the older state would break the order of its events (W3).
--
-- - p_waited: those that waiting_webhooks has locked. They come first. p_spared count as locked by others: see grant_grace.
-- - p_streams, p_from, p_ends, p_horizons: the streams with tenants' webhooks, and for each the position before and after this
--   claim, and the horizon. p_other_horizons has those of other streams, by id.
-- - p_reserve: the part of p_tenant_room that only new events and p_waited may use
-- - p_is_crowd: too many webhooks have new events to hold a position back for them. p_lag: how far a locked one may hold it back.
-- - o_ids, o_rows, o_offsets, o_heads: the webhooks to lease, with the ctid, the offset to read after and the last event of each
-- - o_page_*: which events to read for them, as tenant_pages takes it. Returning the events would copy them several times.
-- - o_left: free webhooks with work that weren't taken. o_missed: one of them had room, but was locked or has changed.
-- - o_deferred, o_deferred_lines: those of o_left that have to go into the backlog. o_overflowed: one of them had no room.
-- - o_unfinished: the streams of the deferred webhooks that have no tenant
--
-- The other arguments and results are as in the claim.
--
-- It relies on its caller's planner settings, because setting them again would cost every event.
CREATE OR REPLACE FUNCTION "millrace"."choose_webhooks"(
  p_wanted text[],
  p_waited text[],
  p_spared text[],
  p_streams integer[],
  p_from bigint[],
  INOUT p_ends bigint[],
  p_horizons bigint[],
  p_other_horizons jsonb,
  p_shared_room integer,
  p_tenant_room integer,
  p_reserve integer,
  p_is_crowd boolean,
  p_lag bigint,
  p_token uuid,
  p_key_ids text[],
  p_formats text[],
  p_positions jsonb,
  OUT o_ids text[],
  OUT o_rows tid[],
  OUT o_offsets bigint[],
  OUT o_heads bigint[],
  OUT o_page_streams integer[],
  OUT o_page_tenants text[],
  OUT o_page_starts bigint[],
  OUT o_page_horizons bigint[],
  OUT o_busy json[],
  OUT o_elsewhere text[],
  OUT o_unreadable text[],
  OUT o_left text[],
  OUT o_missed boolean,
  OUT o_deferred text[],
  OUT o_deferred_lines text[],
  OUT o_overflowed boolean,
  OUT o_unfinished integer[]
)
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  v_webhook record;
  -- the offset of the webhook's last unread event; null: it has none
  v_head bigint;
  -- of the webhook's stream; null: this claim hasn't computed it
  v_horizon bigint;
  -- the offset after which its worker reads on
  v_page_start bigint;
  -- its tenant's first unread event is after the position
  v_is_new boolean;
  v_has_room boolean;
  v_has_lock boolean;
  -- how many pages there are; null: none
  v_pages integer;
  v_has_refusals CONSTANT boolean := "millrace"."has_refusals"();
BEGIN
  FOR v_webhook IN
    SELECT w.ctid AS row, w.id, w.stream_id, w.tenant, w.format, w."offset", w.lease_token, w.lease_until > now() AS busy,
        w.id = ANY (p_waited) AS has_waited, array_position(p_streams, w.stream_id) AS place,
        "millrace"."is_due"(w, now()) AS due, "millrace"."takes_events"(w) AS takes_events, "millrace"."work_after"(w, now()) AS work_after,
        -- the first new events of its tenant, which are usually all
        ARRAY(SELECT e."offset" FROM "millrace"."events" e
          WHERE e.stream_id = w.stream_id AND e.tenant = ANY (ARRAY[w.tenant]) AND e."offset" > w."offset"
          ORDER BY e.tenant, e."offset" LIMIT 8) AS news,
        CASE WHEN w.tenant IS NULL THEN (
          SELECT e."offset" FROM "millrace"."events" e
            WHERE e.stream_id = w.stream_id AND e."offset" > w."offset" ORDER BY e."offset" DESC LIMIT 1) END AS head,
        c.o_can AS readable
      FROM "millrace"."webhooks" w CROSS JOIN LATERAL "millrace"."can_decrypt"(w.id, w.sealed_auth, w.sealed_headers, p_key_ids) c
      WHERE w.id = ANY (p_wanted) AND "millrace"."is_active"(w) AND NOT "millrace"."has_expired"(w, now())
        AND "millrace"."format_key"(w.stream_id, w.format) = ANY (p_formats)
      -- tenants' webhooks in the order of their first new events, so that the position moves on
      ORDER BY has_waited DESC, place, news, w.lease_version, w.id
  LOOP
    v_head := coalesce(v_webhook.head, v_webhook.news[cardinality(v_webhook.news)]);
    IF cardinality(v_webhook.news) = 8 AND (v_webhook.busy OR p_tenant_room > 0) THEN
      v_head := greatest(v_head, ("millrace"."events_after"(v_webhook.stream_id, v_webhook.tenant, v_head)).o_last);
    END IF;
    v_horizon := p_horizons[v_webhook.place];
    IF v_horizon IS NULL THEN
      v_horizon := p_other_horizons ->> v_webhook.stream_id::text;
    END IF;
    IF v_webhook.busy THEN
      CONTINUE WHEN v_head IS NULL;
      IF v_webhook.tenant IS NOT NULL THEN
        o_busy := o_busy || json_build_array(v_webhook.id, v_head);
      -- Its worker may give it back, and die before it looks for new events. Tokens of one worker begin alike.
      ELSIF left(v_webhook.lease_token::text, 18) <> left(p_token::text, 18) THEN
        o_elsewhere := o_elsewhere || v_webhook.id;
      END IF;
      v_page_start := (p_positions ->> v_webhook.id)::bigint;
    ELSIF (v_webhook.due OR v_head > v_webhook.work_after) IS NOT TRUE THEN
      CONTINUE;
    ELSIF v_webhook.readable IS NOT TRUE THEN
      o_unreadable := o_unreadable || v_webhook.id;
      CONTINUE;
    ELSIF v_has_refusals AND NOT "millrace"."may_lease"(v_webhook.id) THEN
      o_elsewhere := o_elsewhere || v_webhook.id;
      CONTINUE;
    ELSE
      v_has_lock := false;
      v_is_new := v_webhook.news[1] > p_from[v_webhook.place];
      -- If others are just claiming or changing a webhook, the next one takes its place. Otherwise, workers that claim at the
      -- same time would all want the same ones.
      v_has_room := CASE WHEN v_webhook.tenant IS NULL THEN p_shared_room
        WHEN v_is_new OR v_webhook.has_waited THEN p_tenant_room ELSE p_tenant_room - p_reserve END > 0;
      IF v_has_room AND (v_webhook.id = ANY (p_spared)) IS NOT TRUE THEN
        -- a row that has changed since has another ctid
        SELECT w.ctid = v_webhook.row INTO v_has_lock FROM "millrace"."webhooks" w WHERE w.ctid = v_webhook.row FOR UPDATE SKIP LOCKED;
      END IF;
      IF v_has_lock IS NOT TRUE THEN
        o_missed := o_missed OR v_has_room;
        o_left := o_left || v_webhook.id;
        -- The position stops before a tenant's new event, so the next claim meets it again. But each claim would then sort a crowd
        -- again, or read more and more events behind a webhook that stays locked.
        IF v_is_new AND NOT p_is_crowd AND NOT (v_has_room AND p_ends[v_webhook.place] - v_webhook.news[1] > p_lag) THEN
          p_ends[v_webhook.place] := least(p_ends[v_webhook.place], v_webhook.news[1] - 1);
        -- No position leads back to this event, so the backlog has to. Two cases need no row: a retry stays due, and a locked
        -- webhook without a tenant is found by its own offset when the claim is repeated.
        ELSIF v_head IS NOT NULL AND NOT (v_has_room AND v_webhook.tenant IS NULL) THEN
          o_deferred := o_deferred || v_webhook.id;
          o_deferred_lines := o_deferred_lines || "millrace"."backlog_line"("millrace"."format_key"(v_webhook.stream_id, v_webhook.format), v_webhook.tenant);
          o_overflowed := o_overflowed OR NOT v_has_room;
          CONTINUE WHEN v_webhook.tenant IS NOT NULL;
          o_unfinished := o_unfinished || v_webhook.stream_id;
        END IF;
        CONTINUE;
      ELSIF v_webhook.tenant IS NULL THEN
        p_shared_room := p_shared_room - 1;
      ELSE
        p_tenant_room := p_tenant_room - CASE WHEN cardinality(v_webhook.news) > 1 THEN 4 ELSE 3 END;
      END IF;
      -- above the horizon, an earlier event may still be uncommitted
      v_page_start := CASE WHEN v_webhook.news[1] > 0 AND v_horizon > 0
        THEN greatest(v_webhook."offset", least(v_webhook.news[1] - 1, v_horizon)) END;
      o_rows := o_rows || v_webhook.row;
      o_ids := o_ids || v_webhook.id;
      o_offsets := o_offsets || v_page_start;
      o_heads := o_heads || v_head;
    END IF;
    -- The webhooks of a tenant that are equally far come one after the other, and share a page.
    IF v_page_start < v_head AND v_horizon IS NOT NULL AND v_webhook.tenant IS NOT NULL AND v_webhook.takes_events
        AND (v_page_start = o_page_starts[v_pages] AND v_webhook.tenant = o_page_tenants[v_pages]
          AND v_webhook.stream_id = o_page_streams[v_pages]) IS NOT TRUE THEN
      v_pages := coalesce(v_pages + 1, 1);
      o_page_streams := o_page_streams || v_webhook.stream_id;
      o_page_tenants := o_page_tenants || v_webhook.tenant;
      o_page_starts := o_page_starts || v_page_start;
      o_page_horizons := o_page_horizons || v_horizon;
    END IF;
  END LOOP;
END
$$;
