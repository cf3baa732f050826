-- Returns stored deliveries with their events. Without p_units, these are the due retries of each webhook in p_ids, the
-- oldest first. With p_units, they are the deliveries of each of these units of one webhook, in order. Each webhook or unit
-- gets p_each at most, and none with an offset in p_skip. o_type is null if the event was trimmed.
--
-- o_due_in_ms is 0 for a delivery that is due. If that is an early try (W18), o_planned_in_ms is the time until the planned
-- attempt. Otherwise that is 0.
--
-- It stops after the row that reaches p_rows (null: no limit) or p_bytes, and marks that row with o_cut.
--
-- p_version is the version at which the caller has claimed its one webhook; null: it isn't checked. After a change, the result is
-- one row of nulls. A seek deletes deliveries that still wait, and the worker would conclude that later events may be sent (W3).
CREATE OR REPLACE FUNCTION "millrace"."read_waiting_deliveries"(
  p_ids text[],
  p_units text[],
  p_skip bigint[],
  p_each integer,
  p_rows integer,
  p_bytes integer,
  p_version bigint
) RETURNS TABLE (
  o_webhook_id text, o_offset bigint, o_unit text, o_attempts integer, o_due_in_ms bigint, o_planned_in_ms bigint,
  o_type text, o_key text, o_tenant text, o_data text, o_headers text, o_published text, o_cut boolean
)
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp
PLANNER (cached_plan, index_scans, index_order) SET enable_incremental_sort = off AS $$
DECLARE
  v_now CONSTANT timestamptz := clock_timestamp();
  v_data json;
  v_rows integer := 0;
  v_bytes bigint := 0;
BEGIN
  IF p_version IS NOT NULL AND p_version IS DISTINCT FROM (SELECT w.lease_version FROM "millrace"."webhooks" w WHERE w.id = p_ids[1]) THEN
    RETURN NEXT;
    RETURN;
  END IF;
  FOR o_webhook_id, o_offset, o_unit, o_attempts, o_due_in_ms, o_planned_in_ms, o_type, o_key, o_tenant, v_data, o_headers, o_published IN
    SELECT w.id, d."offset", d.unit, d.attempts,
        CASE WHEN d.due_at > v_now THEN (extract(epoch FROM d.due_at - v_now) * 1000)::bigint ELSE 0 END,
        CASE WHEN d.due_at > v_now THEN 0 WHEN d.planned_at > v_now THEN (extract(epoch FROM d.planned_at - v_now) * 1000)::bigint ELSE 0 END,
        e.type, e.key, e.tenant, e.data, e.headers::text, encode(timestamptz_send(e.published_at), 'hex')
      FROM unnest(p_ids) AS i (id)
      CROSS JOIN LATERAL (SELECT w.id, w.stream_id FROM "millrace"."webhooks" w WHERE w.id = i.id OFFSET 0) w
      CROSS JOIN LATERAL (
        (SELECT d."offset", d.unit, d.attempts, d.due_at, d.planned_at FROM "millrace"."deliveries" d
          WHERE p_units IS NULL AND d.webhook_id = w.id AND d.state = 'retrying' AND d.due_at <= v_now
            AND d."offset" NOT IN (SELECT unnest(p_skip))
          ORDER BY d.due_at LIMIT p_each)
        UNION ALL
        SELECT d.* FROM unnest(p_units) AS u (unit) CROSS JOIN LATERAL (
          SELECT d."offset", d.unit, d.attempts, d.due_at, d.planned_at FROM "millrace"."deliveries" d
            WHERE d.webhook_id = w.id AND d.unit BETWEEN u.unit AND u.unit AND d.state <> 'dead'
              AND d."offset" NOT IN (SELECT unnest(p_skip))
            ORDER BY d.unit, d."offset" LIMIT p_each) d
      ) d
      LEFT JOIN LATERAL (
        SELECT * FROM "millrace"."events" e WHERE e.stream_id = w.stream_id AND e."offset" = d."offset" OFFSET 0) e ON true
  LOOP
    -- not in the query, which runs ahead and would decompress events that don't fit
    o_data := v_data::text;
    v_rows := v_rows + 1;
    v_bytes := v_bytes + coalesce(octet_length(o_data), 0);
    o_cut := (v_rows >= p_rows OR v_bytes >= p_bytes) IS TRUE;
    RETURN NEXT;
    EXIT WHEN o_cut;
  END LOOP;
END
$$;
