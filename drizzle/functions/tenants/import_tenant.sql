-- Applies the result of export_tenant, and replaces what an earlier call has imported. The tenant's webhooks are
-- suspended until settle_tenant completes the move. Until then, failed deliveries of its events to webhooks for all
-- customers are postponed. Workers that deliver to those have to know about them before the tenant's first new
-- event, so that events with the same keys wait. So this returns their leases, like begin_departure.
CREATE OR REPLACE FUNCTION "millrace"."import_tenant"(p_tenant text, p_data text) RETURNS text[]
LANGUAGE plpgsql VOLATILE SECURITY DEFINER SET search_path = pg_catalog, pg_temp
PLANNER (no_jit) AS $$
DECLARE
  v_data CONSTANT json := p_data;
  -- taken out of v_data once: each look into that parses all of it
  v_streams CONSTANT json := v_data -> 'streams';
  v_row json;
  v_line record;
  v_tenant "millrace"."tenants";
  v_webhook "millrace"."webhooks";
  v_offset "millrace"."offsets";
  v_reader "millrace"."reader_states";
  v_attempt "millrace"."attempts";
  v_success "millrace"."successes";
  v_shared text[];
BEGIN
  PERFORM "millrace"."assert_caller"('"millrace"."import_tenant"');
  DELETE FROM "millrace"."successes" s USING "millrace"."webhooks" w WHERE w.tenant = p_tenant AND s.webhook_id = w.id;
  DELETE FROM "millrace"."webhooks" w WHERE w.tenant = p_tenant;
  DELETE FROM "millrace"."offsets" o WHERE o.tenant = p_tenant;
  -- the tenant's events have arrived among those that retention has checked
  DELETE FROM "millrace"."held_ranges" WHERE true;
  DELETE FROM "millrace"."reader_states" r WHERE r.tenant = p_tenant AND r.tenant <> '';
  DELETE FROM "millrace"."tenants" t WHERE t.name = p_tenant;
  FOR v_row IN SELECT * FROM json_array_elements(v_data -> 'tenants') LOOP
    v_tenant := json_populate_record(NULL::"millrace"."tenants", v_row);
    INSERT INTO "millrace"."tenants" VALUES (v_tenant.*);
  END LOOP;
  FOR v_row IN SELECT * FROM json_array_elements(v_data -> 'webhooks') LOOP
    v_webhook := json_populate_record(NULL::"millrace"."webhooks", v_row);
    v_webhook.stream_id := "millrace"."ensure_stream"(v_streams ->> v_webhook.stream_id::text);
    v_webhook.suspended := true;
    -- the other database may not have this column yet
    v_webhook.log_answers := coalesce(v_webhook.log_answers, false);
    v_webhook.lease_token := NULL;
    v_webhook.lease_until := NULL;
    INSERT INTO "millrace"."webhooks" VALUES (v_webhook.*);
  END LOOP;
  INSERT INTO "millrace"."webhook_secrets"
    SELECT * FROM json_populate_recordset(NULL::"millrace"."webhook_secrets", v_data -> 'secrets');
  INSERT INTO "millrace"."webhook_spans"
    SELECT * FROM json_populate_recordset(NULL::"millrace"."webhook_spans", v_data -> 'spans');
  INSERT INTO "millrace"."receipts"
    SELECT * FROM json_populate_recordset(NULL::"millrace"."receipts", v_data -> 'receipts') ON CONFLICT DO NOTHING;
  INSERT INTO "millrace"."webhook_changes"
    SELECT * FROM json_populate_recordset(NULL::"millrace"."webhook_changes", v_data -> 'changes') ON CONFLICT DO NOTHING;
  INSERT INTO "millrace"."deliveries"
    SELECT * FROM json_populate_recordset(NULL::"millrace"."deliveries", v_data -> 'deliveries');
  INSERT INTO "millrace"."saved_deliveries"
    SELECT * FROM json_populate_recordset(NULL::"millrace"."saved_deliveries", v_data -> 'saved');
  INSERT INTO "millrace"."sent_requests"
    SELECT * FROM json_populate_recordset(NULL::"millrace"."sent_requests", v_data -> 'requests');
  INSERT INTO "millrace"."skipped_events" (webhook_id, "offset", stream_id)
    SELECT w.id, o::bigint, w.stream_id FROM json_each(v_data -> 'skipped') k
      JOIN "millrace"."webhooks" w ON w.id = k.key CROSS JOIN LATERAL json_array_elements_text(k.value) AS o;
  FOR v_row IN SELECT * FROM json_array_elements(v_data -> 'offsets') LOOP
    v_offset := json_populate_record(NULL::"millrace"."offsets", v_row);
    v_offset.stream_id := "millrace"."ensure_stream"(v_streams ->> v_offset.stream_id::text);
    INSERT INTO "millrace"."offsets" VALUES (v_offset.*);
  END LOOP;
  FOR v_row IN SELECT * FROM json_array_elements(v_data -> 'readers') LOOP
    v_reader := json_populate_record(NULL::"millrace"."reader_states", v_row);
    v_reader.stream_id := "millrace"."ensure_stream"(v_streams ->> v_reader.stream_id::text);
    INSERT INTO "millrace"."reader_states" VALUES (v_reader.*);
  END LOOP;
  -- the attempts get new ids, in the same order
  FOR v_line IN
    SELECT l.line, l.succeeded FROM (
      SELECT a AS line, false AS succeeded FROM json_array_elements(v_data -> 'attempts') a
      UNION ALL SELECT s, true FROM json_array_elements(v_data -> 'successes') s) l
      ORDER BY (l.line ->> 'id')::bigint
  LOOP
    IF v_line.succeeded THEN
      v_success := json_populate_record(NULL::"millrace"."successes", v_line.line);
      v_success.id := nextval('"millrace"."attempts_id_seq"');
      INSERT INTO "millrace"."successes" VALUES (v_success.*);
    ELSE
      v_attempt := json_populate_record(NULL::"millrace"."attempts", v_line.line);
      v_attempt.id := nextval('"millrace"."attempts_id_seq"');
      INSERT INTO "millrace"."attempts" OVERRIDING SYSTEM VALUE VALUES (v_attempt.*);
    END IF;
  END LOOP;

  DELETE FROM "millrace"."deliveries" d USING "millrace"."shared_trouble"(p_tenant) t
    WHERE d.webhook_id = t.delivery ->> 'webhook_id' AND d."offset" = t."offset";
  WITH arrived AS (
    INSERT INTO "millrace"."deliveries"
      SELECT d.* FROM json_populate_recordset(NULL::"millrace"."deliveries", v_data -> 'trouble') d
        WHERE EXISTS (SELECT FROM "millrace"."webhooks" w WHERE w.id = d.webhook_id)
      RETURNING webhook_id
  )
  SELECT array_agg(DISTINCT a.webhook_id) INTO v_shared FROM arrived a;
  PERFORM "millrace"."note_failed_events"(array_agg(t.stream_id), array_agg(t."offset"), NULL) FROM "millrace"."shared_trouble"(p_tenant) t;
  -- Several tenants can use the same key. So the first delivery in each unit is its head, whichever tenant it
  -- belongs to, and all others wait. The imported ones wait for settle_tenant.
  UPDATE "millrace"."deliveries" d
    SET state = CASE WHEN u.first THEN 'retrying' ELSE 'blocked' END,
      due_at = CASE WHEN u.first AND u.came THEN coalesce(d.due_at, clock_timestamp()) + interval '2400 hours'
        WHEN u.first THEN coalesce(d.due_at, clock_timestamp()) END
    FROM (
      SELECT o.webhook_id, o."offset", e.tenant IS NOT DISTINCT FROM p_tenant AS came,
          o.unit IS NULL OR row_number() OVER (PARTITION BY o.webhook_id, o.unit ORDER BY o."offset") = 1 AS first
        FROM "millrace"."deliveries" o
        JOIN "millrace"."webhooks" w ON w.id = o.webhook_id
        LEFT JOIN "millrace"."events" e ON e.stream_id = w.stream_id AND e."offset" = o."offset"
        WHERE o.webhook_id = ANY (v_shared) AND o.state <> 'dead'
    ) u
    WHERE d.webhook_id = u.webhook_id AND d."offset" = u."offset";
  UPDATE "millrace"."webhooks" w SET lease_version = w.lease_version + 1 WHERE w.id = ANY (v_shared);
  PERFORM "millrace"."wake_webhook"(i) FROM unnest(v_shared) AS i;
  RETURN "millrace"."leases_of"(v_shared);
END
$$;

REVOKE ALL ON FUNCTION "millrace"."import_tenant"(text, text) FROM PUBLIC;
