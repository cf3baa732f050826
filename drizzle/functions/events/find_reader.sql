-- What a reader selects from a stream, and how far it is. No row: there is no such reader. A job that the stream both starts and
-- cancels has two.
--
-- It is done with the events up to o_offset, with those up to o_to except o_open, and with those in o_done.
--
-- @param p_kind 'webhook', 'consumer' or 'job'; or 'dead letters', those of the webhook p_name. They are done with every event, and
--   change once a day, which is when retention checks what they hold
-- @param p_tenant the tenant that the reader belongs to; '': none
CREATE OR REPLACE FUNCTION "millrace"."find_reader"(p_stream_id integer, p_kind text, p_tenant text, p_name text)
RETURNS TABLE (
  o_types text[], o_patterns text[], o_offset bigint, o_to bigint, o_open bigint[], o_done bigint[], o_changed_at timestamptz)
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp
PLANNER (cached_plan, index_scans, nested_loops) SET enable_nestloop = on AS $$
BEGIN
  IF p_kind = 'webhook' THEN
    RETURN QUERY
      SELECT nullif(w.types, '{}'), ARRAY(
            SELECT regexp_replace(left(t, -1), E'([\\\\%_])', E'\\\\\\1', 'g') || '%' FROM unnest(w.types) AS t WHERE right(t, 1) = '*'),
          w."offset", (w.settled ->> 'to')::bigint, translate(w.settled ->> 'open', '[]', '{}')::bigint[],
          translate(w.settled ->> 'done', '[]', '{}')::bigint[], w.updated_at
        FROM "millrace"."webhooks" w WHERE w.id = p_name;
  ELSIF p_kind = 'dead letters' THEN
    RETURN QUERY
      SELECT NULL::text[], NULL::text[], 9223372036854775807, NULL::bigint, NULL::bigint[], NULL::bigint[], date_trunc('day', now(), 'UTC')
        FROM "millrace"."webhooks" w WHERE w.id = p_name;
  ELSIF p_kind = 'consumer' THEN
    RETURN QUERY
      SELECT c.o_types, c.o_patterns, coalesce(c.o_offset, o."offset"), NULL::bigint, NULL::bigint[], NULL::bigint[], o.updated_at
        FROM "millrace"."offsets" o
        LEFT JOIN LATERAL (SELECT * FROM "millrace"."managed_consumer"(p_stream_id, p_name) WHERE o.batches IS NOT NULL OFFSET 0) c ON true
        WHERE o.stream_id = p_stream_id AND o.tenant = p_tenant AND o.consumer = p_name;
  ELSE
    RETURN QUERY
      SELECT t.types, t.type_patterns, t."offset", NULL::bigint, NULL::bigint[], t.routed_ahead, NULL::timestamptz
        FROM "millrace"."job_triggers" t
        WHERE t.stream_id = p_stream_id AND t.queue_id = (SELECT q.id FROM "millrace"."queues" q WHERE q.name = p_name)
          -- nobody has removed a displaced job, so it may continue at any moment: see note_deployment
          AND (t.retired_at IS NULL OR t.retired_at > now() - interval '24 hours' AND (
            SELECT d.state = 'displaced' FROM "millrace"."jobs" j JOIN "millrace"."deployments" d ON d.id = j.deployment_id
              WHERE j.queue_id = t.queue_id AND j.retired_at = t.retired_at));
  END IF;
END
$$;
