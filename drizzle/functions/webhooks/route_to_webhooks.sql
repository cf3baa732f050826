-- Finds the webhooks of the tenants that have new events. Those that other workers hold are in o_elsewhere: these workers
-- look at their own webhooks themselves. The arrays are parallel: streams, the offset up to which their events were handed
-- out before, and their horizon. It stops when it has found p_limit / 2 free webhooks, or has read about 10,000 events of
-- streams that have more. o_through has the offset that it reached in each stream, and o_more says whether there is more.
--
-- It leaves out webhooks whose format isn't in p_formats. Each worker has its own offsets, so those that have it still find them.
--
-- It looks at one stream and a limited number of events at a time, so that each plan walks along an index.
--
-- It relies on its callers' planner settings, because setting them again would cost every event.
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
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  -- Each event may be for a different webhook, and it's no use to look up many more than a claim can lease.
  v_step integer := least(greatest(p_limit, 20), 1000);
  v_read integer := 0;
  v_stream integer;
  v_after bigint;
  v_end bigint;
  -- The tokens of a worker begin alike.
  v_worker text := left(p_token::text, 18);
  -- how many webhooks nobody held
  v_free integer := 0;
  v_webhook record;
BEGIN
  o_webhook_ids := '{}';
  o_elsewhere := '{}';
  o_through := '{}';
  o_more := false;
  FOR n IN 1 .. cardinality(p_stream_ids) LOOP
    v_stream := p_stream_ids[n];
    v_after := greatest(p_after[n], 0);
    WHILE v_after < p_horizons[n] AND 2 * v_free < p_limit AND v_read < 10000 LOOP
      v_end := p_horizons[n];
      IF v_end - v_after > v_step THEN
        v_end := coalesce((
          SELECT e."offset" FROM "millrace"."events" e
            WHERE e.stream_id = v_stream AND e."offset" > v_after AND e."offset" <= p_horizons[n]
            ORDER BY e."offset" OFFSET v_step - 1 LIMIT 1), v_end);
        v_read := v_read + CASE WHEN v_end < p_horizons[n] THEN v_step ELSE 0 END;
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
                AND "millrace"."is_active"(w) AND "millrace"."format_key"(w.stream_id, w.format) = ANY (p_formats)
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
    o_more := o_more OR v_after < p_horizons[n];
    o_through := o_through || v_after;
  END LOOP;
END
$$;
