-- Writes a lease into webhooks that the transaction has locked. p_rows has the ctids of their rows. All other ways to
-- find them are disabled, so that Postgres never reads other webhooks, even if it misjudges the size of the table.
--
-- A webhook that still has a token is taken over from a lost worker, which may have sent events without saving that. Their offsets
-- go into `takeovers`, so that the log can explain a repeat (W1). They may be too many, but must not be too few.
--
-- It relies on its callers' planner settings, because setting them again would cost every event.
CREATE OR REPLACE FUNCTION "millrace"."lease_webhooks"(p_rows tid[], p_token uuid, p_until timestamptz)
RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp SET enable_indexscan = off AS $$
DECLARE
  v_leased integer;
BEGIN
  UPDATE "millrace"."webhooks" w
    SET lease_token = p_token, lease_until = p_until, lease_version = w.lease_version + 1
    WHERE w.ctid = ANY (p_rows) AND w.lease_token IS NULL;
  GET DIAGNOSTICS v_leased = ROW_COUNT;
  IF v_leased = cardinality(p_rows) THEN
    RETURN;
  END IF;

  DECLARE
    -- a worker reads no further than this beyond what it has saved: `maxWindow` in src/webhooks/engine/limits/settings.ts
    v_window CONSTANT integer := 1024;
    -- more deliveries than this are stored as one range, to keep the webhook's row small
    v_listed CONSTANT integer := 100;
    -- the rows above have other ctids by now
    v_ids CONSTANT text[] := ARRAY(SELECT w.id FROM "millrace"."webhooks" w WHERE w.ctid = ANY (p_rows));
    v_id text;
    v_lost record;
    v_last bigint;
    v_deliveries bigint[];
    v_offsets int8multirange;
  BEGIN
    SET LOCAL enable_indexscan = on;
    FOREACH v_id IN ARRAY v_ids LOOP
      SELECT w.stream_id, w.tenant, w.lease_until, w.settled -> 'open' AS open, greatest(w."offset", (w.settled ->> 'to')::bigint) AS after,
          w.types IS NULL AND w.filter IS NULL AS takes_all
        INTO v_lost FROM "millrace"."webhooks" w WHERE w.id = v_id;
      -- A worker starts no request after its lease has ended (W5). `= ANY` and the order by tenant select the index of tenants.
      SELECT CASE WHEN count(*) = v_window AND NOT v_lost.takes_all AND min(e.published_at) <= v_lost.lease_until
            THEN ("millrace"."events_after"(v_lost.stream_id, v_lost.tenant, v_lost.after)).o_last
          ELSE coalesce(max(e."offset") FILTER (WHERE e.published_at <= v_lost.lease_until), v_lost.after) END
        INTO v_last FROM (
          (SELECT e."offset", e.published_at FROM "millrace"."events" e
            WHERE v_lost.tenant IS NULL AND e.stream_id = v_lost.stream_id AND e."offset" > v_lost.after ORDER BY e."offset" LIMIT v_window)
          UNION ALL
          (SELECT e."offset", e.published_at FROM "millrace"."events" e
            WHERE v_lost.tenant IS NOT NULL AND e.tenant = ANY (ARRAY[v_lost.tenant]) AND e.stream_id = v_lost.stream_id
              AND e."offset" > v_lost.after ORDER BY e.tenant, e."offset" LIMIT v_window)) e;
      -- The retries that were due, and what waits behind them. A row without an error is that of a slow request, which was under way.
      v_deliveries := ARRAY(
        SELECT u."offset" FROM (
            SELECT d."offset", d.unit, d.due_at, d.last_error FROM "millrace"."deliveries" d
              WHERE d.webhook_id = v_id AND d.state = 'retrying' ORDER BY d.due_at LIMIT v_window) h
          CROSS JOIN LATERAL (
            SELECT h."offset"
            UNION ALL
            (SELECT d."offset" FROM "millrace"."deliveries" d
              WHERE d.webhook_id = v_id AND d.unit BETWEEN h.unit AND h.unit AND d.state <> 'dead' AND d."offset" <> h."offset"
              ORDER BY d.unit, d."offset" LIMIT v_listed)) u
          WHERE h.due_at <= v_lost.lease_until OR h.last_error IS NULL LIMIT v_listed + 1)
        || ARRAY(SELECT o::bigint FROM json_array_elements_text(v_lost.open) AS o);
      v_offsets := int8multirange(int8range(v_lost.after, v_last, '(]')) + CASE WHEN cardinality(v_deliveries) > v_listed
        THEN int8multirange(int8range(NULL, greatest(v_last, (SELECT max(o) FROM unnest(v_deliveries) AS o)), '(]'))
        ELSE (SELECT coalesce(range_agg(int8range(o, o, '[]')), '{}') FROM unnest(v_deliveries) AS o) END;
      UPDATE "millrace"."webhooks" w
        SET lease_token = p_token, lease_until = p_until, lease_version = w.lease_version + 1, takeover_version = w.lease_version + 1,
          takeovers = CASE WHEN isempty(v_offsets) THEN w.takeovers
            ELSE (jsonb_build_array(jsonb_build_object('at', clock_timestamp(), 'offsets', v_offsets)) || coalesce(w.takeovers, '[]')) - 10 END
        WHERE w.id = v_id;
    END LOOP;
  END;
END
$$;
