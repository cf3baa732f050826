-- Finds the webhooks of the tenants that have new events. Those that other workers hold are in o_elsewhere: these workers
-- look at their own webhooks themselves. The arrays are parallel: streams, the offset up to which their events were handed
-- out before, and their horizon. It stops when it has found p_limit / 2 free webhooks. The rest is for webhooks that the
-- claim finds in other ways. o_through has the offset that it reached in each stream, and o_more says whether there is more.
--
-- With many customers, a new worker needs a while to find the earliest event that is left, so it begins with others. For
-- that, p_after and o_through can have these values instead of an offset:
-- - null, for a worker that has just started: begin with any event, but not far from the earliest
-- - -1: events may be left anywhere, so find the earliest
--
-- It leaves out webhooks whose format isn't in p_formats. Each worker has its own offsets, so those that have it still find them.
--
-- It looks at one stream and a limited number of events at a time, so that each plan walks along an index.
CREATE OR REPLACE FUNCTION "millrace"."route_to_webhooks"(
  p_stream_ids integer[],
  p_after bigint[],
  p_horizons bigint[],
  p_limit integer,
  p_token uuid,
  p_formats text[],
  OUT o_webhook_ids text[],
  OUT o_elsewhere text[],
  OUT o_through bigint[],
  OUT o_more boolean
)
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
PLANNER (cached_plan, index_scans, index_order, nested_loops) AS $$
DECLARE
  -- Each event may be for a different webhook, and it's no use to look up many more than a claim can lease.
  v_step integer := least(greatest(p_limit, 20), 1000);
  v_steps integer := 0;
  v_stream integer;
  v_after bigint;
  v_end bigint;
  -- The tokens of a worker begin alike.
  v_worker text := left(p_token::text, 18);
  -- how many webhooks nobody held
  v_free integer := 0;
  -- whether all events up to v_after were handed out
  v_looked boolean;
  v_found text[];
  v_held text[];
  v_webhook record;
BEGIN
  o_webhook_ids := '{}';
  o_elsewhere := '{}';
  o_through := '{}';
  o_more := false;
  FOR n IN 1 .. cardinality(p_stream_ids) LOOP
    v_stream := p_stream_ids[n];
    v_after := p_after[n];
    v_looked := true;
    IF v_after IS NULL THEN
      -- If there are only a few webhooks that have something to do, this finds them all. Otherwise, it finds an event to
      -- begin with. It doesn't take these webhooks, because their events may be on many pages.
      SELECT coalesce(array_agg(w.id) FILTER (WHERE w.free OR w.own), '{}'),
          coalesce(array_agg(w.id) FILTER (WHERE NOT (w.free OR w.own)), '{}'), count(*) < p_limit, min(w.first) - 1
        INTO v_found, v_held, v_looked, v_after
        FROM (
          SELECT w.id, e."offset" AS first, left(w.lease_token::text, 18) = v_worker AS own,
              w.lease_until IS NULL OR w.lease_until <= now() AS free
            FROM "millrace"."webhooks" w
            CROSS JOIN LATERAL (
              SELECT e."offset" FROM "millrace"."events" e
                WHERE e.stream_id = v_stream AND e.tenant = ANY (ARRAY[w.tenant]) AND e."offset" > w."offset"
                  AND e."offset" <= p_horizons[n]
                ORDER BY e.tenant, e."offset" LIMIT 1) e
            WHERE w.stream_id = v_stream AND w.tenant IS NOT NULL AND w.state = 'active' AND NOT w.suspended
              AND NOT (w.saturated AND w.due_at IS NOT NULL) AND "millrace"."format_key"(w.stream_id, w.format) = ANY (p_formats)
            ORDER BY w.tenant
            LIMIT greatest(p_limit, 0)
        ) w;
      IF v_looked THEN
        o_webhook_ids := o_webhook_ids || v_found;
        o_elsewhere := o_elsewhere || v_held;
        v_after := p_horizons[n];
      ELSE
        -- Is it the first event of the stream?
        v_looked := (
          SELECT e."offset" FROM "millrace"."events" e WHERE e.stream_id = v_stream AND e."offset" <= v_after LIMIT 1) IS NULL;
      END IF;
    ELSIF v_after < 0 THEN
      -- Find out where the events begin that are left.
      SELECT least(min(e.first) - 1, p_horizons[n]) INTO v_after
        FROM "millrace"."webhooks" w
        CROSS JOIN LATERAL (
          SELECT e."offset" AS first FROM "millrace"."events" e
            WHERE e.stream_id = v_stream AND e.tenant = ANY (ARRAY[w.tenant]) AND e."offset" > w."offset"
            ORDER BY e.tenant, e."offset" LIMIT 1) e
        WHERE w.stream_id = v_stream AND w.tenant IS NOT NULL AND w.state = 'active' AND NOT w.suspended
          AND NOT (w.saturated AND w.due_at IS NOT NULL) AND "millrace"."format_key"(w.stream_id, w.format) = ANY (p_formats);
    END IF;
    WHILE v_after < p_horizons[n] AND 2 * v_free < p_limit AND v_steps < 100 LOOP
      v_steps := v_steps + 1;
      v_end := p_horizons[n];
      IF v_end - v_after > v_step THEN
        v_end := coalesce((
          SELECT e."offset" FROM "millrace"."events" e
            WHERE e.stream_id = v_stream AND e."offset" > v_after AND e."offset" <= p_horizons[n]
            ORDER BY e."offset" OFFSET v_step - 1 LIMIT 1), v_end);
      END IF;
      FOR v_webhook IN
        SELECT w.* FROM (
            SELECT e.tenant, max(e."offset") AS "offset" FROM "millrace"."events" e
              WHERE e.stream_id = v_stream AND e."offset" > v_after AND e."offset" <= v_end AND e.tenant IS NOT NULL
              GROUP BY e.tenant
          ) t
          -- BETWEEN and ORDER BY make Postgres use the index on stream and tenant, because only that one has this order.
          -- With `=`, it may use the index on streams if it expects few webhooks.
          CROSS JOIN LATERAL (
            SELECT w.id, w.lease_token, w.lease_until > now() AS busy FROM "millrace"."webhooks" w
              WHERE w.stream_id = v_stream AND w.tenant BETWEEN t.tenant AND t.tenant AND w."offset" < t."offset"
                AND "millrace"."format_key"(w.stream_id, w.format) = ANY (p_formats)
              ORDER BY w.tenant) w
      LOOP
        IF v_webhook.busy IS NOT TRUE THEN
          v_free := v_free + 1;
        ELSIF left(v_webhook.lease_token::text, 18) <> v_worker THEN
          o_elsewhere := o_elsewhere || v_webhook.id;
          CONTINUE;
        END IF;
        o_webhook_ids := o_webhook_ids || v_webhook.id;
      END LOOP;
      -- If others hold all of these webhooks, take longer and longer steps: each looks up a tenant only once.
      IF v_free = 0 THEN
        v_step := least(2 * v_step, 10000);
      END IF;
      v_after := v_end;
    END LOOP;
    o_more := o_more OR NOT v_looked OR v_after < p_horizons[n];
    o_through := o_through || CASE WHEN v_looked THEN v_after ELSE -1 END;
  END LOOP;
END
$$;
