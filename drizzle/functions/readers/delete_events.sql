-- Deletes events that the caller has locked, and returns how many. Each reader that hasn't read some gets them as `missed` (U3), and
-- the operator gets an alert: once until the reader moves, and at most once an hour. p_offsets is in order, and p_tenants has their
-- tenants. It waits for the stream's row and its retention lock, which expire_events has already.
--
-- Agents are told, too. If an agent's oldest event is being retried, the agent has already passed it, and is told before its next event.
CREATE OR REPLACE FUNCTION "millrace"."delete_events"(p_stream_id integer, p_offsets bigint[], p_tenants text[]) RETURNS integer
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
PLANNER (index_walk) AS $$
DECLARE
  v_last CONSTANT bigint := p_offsets[cardinality(p_offsets)];
  v_now CONSTANT timestamptz := clock_timestamp();
  v_may_alert CONSTANT boolean := "millrace"."may_alert"();
  v_agents CONSTANT boolean := (SELECT s.agents FROM "millrace"."streams" s WHERE s.id = p_stream_id);
  -- Retention locks rows of `reader_states` in no one order. So a trim keeps it out before it locks a row that both may need.
  v_retention CONSTANT bigint := (SELECT "millrace"."key_lock"(0, E'\nretention ' || s.name) FROM "millrace"."streams" s WHERE s.id = p_stream_id);
  v_losses record;
  v_alerts json[] := '{}';
BEGIN
  IF v_last IS NULL THEN
    RETURN 0;
  END IF;
  PERFORM pg_advisory_xact_lock_shared(v_retention) WHERE v_agents;
  -- A rebuild has to know of every deletion (C4). So a trim waits for the row, and retention has locked it already.
  UPDATE "millrace"."streams" s SET is_trimmed = true, deleted_through = v_last
    WHERE s.id = p_stream_id AND coalesce(s.deleted_through, 0) < v_last;
  -- locks the stream before its webhooks, in the same order as closing it to agents
  UPDATE "millrace"."streams" s SET trimmed_through = v_last WHERE s.id = p_stream_id AND s.agents AND s.trimmed_through < v_last;
  SELECT array_agg(o.o_kind) AS kinds, array_agg(o.o_tenant) AS tenants, array_agg(o.o_name) AS names, array_agg(o.o_offset) AS places,
      array_agg(cardinality(m.offsets)) AS counts, array_agg(m.offsets[cardinality(m.offsets)]) AS lasts
    INTO v_losses FROM "millrace"."owed_events"(p_stream_id, p_offsets, p_tenants, false) o
    CROSS JOIN LATERAL (
      SELECT CASE o.o_kind WHEN 'webhook' THEN "millrace"."without_repeats"(o.o_name, o.o_offsets) ELSE o.o_offsets END AS offsets OFFSET 0) m
    WHERE m.offsets <> '{}';
  IF v_losses.names IS NOT NULL THEN
    PERFORM pg_advisory_xact_lock_shared(v_retention);
    WITH noted AS (
      INSERT INTO "millrace"."reader_states" AS r (
          stream_id, kind, tenant, name, missed, missed_lately, missed_through, missed_at, loss_reported_offset, loss_reported_at)
        SELECT p_stream_id, l.kind, l.tenant, l.name, l.count, l.count, l.last, v_now, l.place,
            -- the consumers of tenants aren't the operator's concern
            CASE WHEN v_may_alert AND (l.kind <> 'consumer' OR l.tenant = '') THEN v_now END
          FROM unnest(v_losses.kinds, v_losses.tenants, v_losses.names, v_losses.places, v_losses.counts, v_losses.lasts)
            AS l (kind, tenant, name, place, count, last)
          ORDER BY l.kind, l.tenant, l.name
        ON CONFLICT (stream_id, kind, tenant, name) DO UPDATE
          SET missed = r.missed + excluded.missed, missed_at = v_now, missed_through = greatest(r.missed_through, excluded.missed_through),
            missed_lately = excluded.missed + CASE WHEN excluded.loss_reported_offset < r.missed_through THEN r.missed_lately ELSE 0 END,
            (loss_reported_offset, loss_reported_at) = (
              SELECT CASE WHEN a.is_due THEN excluded.loss_reported_offset ELSE r.loss_reported_offset END,
                  CASE WHEN a.is_due THEN v_now ELSE r.loss_reported_at END
                FROM (SELECT excluded.loss_reported_at IS NOT NULL AND (r.loss_reported_at IS NULL
                  OR r.loss_reported_offset <> excluded.loss_reported_offset AND r.loss_reported_at <= v_now - interval '1 hour') AS is_due) a)
        RETURNING r.kind, r.tenant, r.name, r.missed, r.loss_reported_at
    )
    SELECT coalesce(array_agg("millrace"."reader_alert"(p_stream_id, n.kind, n.name, 'missed', v_now, n.missed)), '{}')
      INTO v_alerts FROM noted n
      -- the subquery sees the row as it was
      WHERE CASE WHEN n.loss_reported_at = v_now THEN v_now IS DISTINCT FROM (
        SELECT r.loss_reported_at FROM "millrace"."reader_states" r
          WHERE (r.stream_id, r.kind, r.tenant, r.name) = (p_stream_id, n.kind, n.tenant, n.name)) END;
    UPDATE "millrace"."webhooks" w SET lost_through = greatest(w.lost_through, v_last, w."offset" + 1)
      WHERE v_agents AND w.owner IS NOT NULL
        AND w.id = ANY (ARRAY(SELECT l.name FROM unnest(v_losses.kinds, v_losses.names) AS l (kind, name) WHERE l.kind = 'webhook'));
  END IF;
  DELETE FROM "millrace"."events" e WHERE e.stream_id = p_stream_id AND e."offset" = ANY (p_offsets);
  IF (SELECT s.name FROM "millrace"."streams" s WHERE s.id = p_stream_id) = 'millrace.audit' THEN
    DELETE FROM "millrace"."webhook_changes" c WHERE c."offset" = ANY (p_offsets);
  END IF;
  PERFORM "millrace"."append_alerts"(array_fill('reader.behind'::text, ARRAY[cardinality(v_alerts)]), v_alerts);
  PERFORM "millrace"."advance_start"(p_stream_id);
  RETURN cardinality(p_offsets);
END
$$;
