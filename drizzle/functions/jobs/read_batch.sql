-- Reads what a consumer that Millrace runs has to do next. The first row only has o_data, a `Place` of src/work/consumers/batches.ts. The
-- rows of read_events follow, unless a reset is due or the job is declared with another p_selection. An event that a job wouldn't
-- get has no data. No row: the consumer is no longer declared.
--
-- @param p_is_first it is the first read for this message: see count_old_wakes
CREATE OR REPLACE FUNCTION "millrace"."read_batch"(
  p_job text, p_selection text, p_limit integer, p_max_bytes bigint, p_scan_limit integer, p_is_first boolean)
RETURNS TABLE (o_offset bigint, o_type text, o_key text, o_data text, o_headers text, o_published text, o_tenant text)
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
PLANNER (index_walk) AS $$
DECLARE
  v_place record;
  v_from jsonb;
BEGIN
  SELECT t.stream_id, t.queue_id, t.types, t.type_patterns, t."offset" AS woken_through, o."offset", o.rebuild, o.applied_through, t.failure, t.memory,
      CASE WHEN t.rebuild > coalesce(o.rebuild, 0) THEN t.rebuild END AS due_rebuild,
      j.declaration #>> '{consumer,selection}' = p_selection AS is_own, j.declaration #> '{on,0}' AS selected
    INTO v_place
    FROM "millrace"."jobs" j
    JOIN "millrace"."job_triggers" t ON t.queue_id = j.queue_id AND t.retired_at IS NULL
    CROSS JOIN LATERAL (SELECT * FROM "millrace"."offsets" o WHERE o.stream_id = t.stream_id AND o.tenant = '' AND o.consumer = t.consumer OFFSET 0) o
    WHERE j.queue_id = (SELECT q.id FROM "millrace"."queues" q WHERE q.name = p_job);
  IF NOT FOUND THEN
    RETURN;
  END IF;
  IF p_is_first AND "millrace"."count_old_wakes"(v_place.queue_id) > 0 THEN
    PERFORM "millrace"."wake_queue"(v_place.queue_id);
  END IF;
  o_data := json_build_object('streamId', v_place.stream_id, 'after', v_place."offset", 'wokenThrough', v_place.woken_through,
    'rebuild', v_place.rebuild, 'dueRebuild', v_place.due_rebuild, 'isOwn', v_place.is_own,
    'appliedThrough', coalesce(v_place.applied_through, 0), 'memory', coalesce(v_place.memory, '{}'),
    'hasFailure', v_place.failure IS NOT NULL, 'server', "millrace"."server_run"());
  RETURN NEXT;
  IF v_place.due_rebuild IS NOT NULL OR NOT v_place.is_own THEN
    RETURN;
  END IF;
  v_from := v_place.selected -> 'from';
  IF v_from IS NULL AND (SELECT t.name FROM "millrace"."tenants" t WHERE t.erasing_since IS NOT NULL ORDER BY t.erasing_since LIMIT 1) IS NULL THEN
    RETURN QUERY
      SELECT * FROM "millrace"."read_events"(v_place.selected ->> 'stream', v_place."offset", p_limit, v_place.types, v_place.type_patterns, p_max_bytes, p_scan_limit);
    RETURN;
  END IF;
  RETURN QUERY
    SELECT r.o_offset, r.o_type, r.o_key,
        CASE WHEN r.o_type IS NULL OR r.o_offset > coalesce((SELECT t.erase_through FROM "millrace"."tenants" t WHERE t.name = r.o_tenant), 0)
          AND (v_from IS NULL OR coalesce((
            SELECT "millrace"."is_from"(v_from, e.origin, e.type, e.headers) FROM "millrace"."events" e
              WHERE e.stream_id = v_place.stream_id AND e."offset" = r.o_offset),
            -- read_events has a newer snapshot than this statement
            "millrace"."is_from_now"(v_from, v_place.stream_id, r.o_offset))) THEN r.o_data END,
        r.o_headers, r.o_published, r.o_tenant
      FROM "millrace"."read_events"(v_place.selected ->> 'stream', v_place."offset", p_limit, v_place.types, v_place.type_patterns, p_max_bytes, p_scan_limit) r;
END
$$;
