-- The phase of claim_webhooks_and_events that finds out where the new events of the streams in p_asked begin and end. It writes
-- nothing. p_all, p_stream_ids, p_routed and p_token are the claim's.
--
-- For webhooks without a tenant:
-- - o_shared_ids: those with new events, except those that the caller holds
-- - o_crowded: the streams that would bring these to more than p_crowd. Their events have to go through the backlog.
-- - o_active: the entries of the claim's o_active
--
-- For tenants' webhooks:
-- - o_streams, o_from, o_horizons: the streams that have any, with the position and the horizon of each. New events lie between the two.
-- - o_unknown: those of o_streams for which the caller has no position, so that the claim has to read the backlog
--
-- o_more and o_held are as in the claim. An empty list and false may be null, because each assignment costs every event.
--
-- It relies on its caller's planner settings, because setting them again would cost every event.
CREATE OR REPLACE FUNCTION "millrace"."survey_streams"(
  p_asked integer[],
  p_all boolean,
  p_stream_ids integer[],
  p_routed bigint[],
  p_token uuid,
  p_formats text[],
  p_crowd integer,
  OUT o_shared_ids text[],
  OUT o_crowded integer[],
  OUT o_active json[],
  OUT o_streams integer[],
  OUT o_from bigint[],
  OUT o_horizons bigint[],
  OUT o_unknown integer[],
  OUT o_more boolean,
  OUT o_held boolean
)
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  v_stream integer;
  v_found record;
  v_shared record;
  v_stored record;
  v_position bigint;
  v_horizon record;
BEGIN
  FOREACH v_stream IN ARRAY p_asked LOOP
    -- not EXISTS, because Postgres would then read all of them
    SELECT (SELECT w.id FROM "millrace"."webhooks" w WHERE w.stream_id = v_stream AND w.tenant IS NOT NULL
          ORDER BY w.tenant DESC LIMIT 1) IS NOT NULL AS has_tenants,
        (SELECT true FROM "millrace"."webhooks" w WHERE w.stream_id = v_stream AND w.tenant IS NULL
          ORDER BY "millrace"."format_key"(w.stream_id, w.format) LIMIT 1) AS has_shared
      INTO v_found;
    IF v_found.has_shared THEN
      SELECT count(*), coalesce(array_agg(w.id) FILTER (WHERE w."offset" < (
          SELECT e."offset" FROM "millrace"."events" e WHERE e.stream_id = v_stream ORDER BY e."offset" DESC LIMIT 1)
            AND (w.lease_until > now() AND left(w.lease_token::text, 18) = left(p_token::text, 18)) IS NOT TRUE), '{}') AS ids
        INTO v_shared FROM (
          SELECT w.* FROM unnest(p_formats) AS k (format)
            CROSS JOIN LATERAL (
              SELECT w.id, w."offset", w.lease_until, w.lease_token FROM "millrace"."webhooks" w
                WHERE w.stream_id = v_stream AND "millrace"."format_key"(w.stream_id, w.format) = k.format AND w.tenant IS NULL
                  AND "millrace"."is_active"(w) ORDER BY w.tenant) w
            WHERE k.format = '' OR k.format ^@ (v_stream::text || ' ') LIMIT p_crowd + 1) w;
      IF v_shared.count > p_crowd OR coalesce(cardinality(o_shared_ids), 0) + cardinality(v_shared.ids) > p_crowd THEN
        o_crowded := o_crowded || v_stream;
      ELSIF v_shared.count > 0 THEN
        o_shared_ids := o_shared_ids || v_shared.ids;
        o_active := o_active || json_build_array(v_stream, v_shared.count);
      END IF;
    ELSIF NOT v_found.has_tenants THEN
      o_active := o_active || json_build_array(v_stream, 0);
    END IF;
    CONTINUE WHEN NOT v_found.has_tenants;
    v_position := coalesce(p_routed[array_position(p_stream_ids, v_stream)], -1);
    IF v_position < 0 OR p_all THEN
      IF v_position < 0 THEN
        o_unknown := o_unknown || v_stream;
      END IF;
      SELECT * INTO v_stored FROM "millrace"."routed_streams" r WHERE r.stream_id = v_stream;
      v_position := greatest(v_position, v_stored.through, 0);
      -- during a check, the backlog may be incomplete
      o_more := o_more OR (v_stored.checked_id IS NOT NULL AND NOT p_all);
    END IF;
    o_streams := o_streams || v_stream;
    o_from := o_from || v_position;
    -- claims only store the horizon of their first stream
    IF v_stream = p_asked[1] THEN
      v_horizon := "millrace"."claim_horizon"(v_stream);
    ELSE
      v_horizon := "millrace"."horizon"(v_stream);
    END IF;
    o_horizons := o_horizons || v_horizon.o_horizon;
    IF v_horizon.o_horizon < v_horizon.o_last THEN
      o_held := o_held OR EXISTS (SELECT FROM "millrace"."events" e WHERE e.stream_id = v_stream AND e."offset" > v_horizon.o_horizon);
    END IF;
  END LOOP;
END
$$;
