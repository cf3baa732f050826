-- Checks the arguments of publish_event, and appends the event. `data` is the text of the value that it got.
--
-- A query may publish each of its rows. So after a transaction's first event in a stream, a plain event skips append, and the calls
-- that would only say what is wrong with it. That has no function of its own, because each call costs a twentieth of the time.
CREATE OR REPLACE FUNCTION "millrace"."publish_text"(
  stream text,
  type text,
  data text,
  data_type regtype,
  data_is_null boolean,
  key text,
  tenant text,
  headers jsonb,
  idempotency_key text
) RETURNS bigint
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp SET enable_seqscan = off AS $$
DECLARE
  v_data text := "millrace"."storable_json"(CASE WHEN NOT data_is_null THEN data END, data_type);
  v_headers text := "millrace"."storable_headers"(headers);
  v_stream_id integer;
  v_shown bigint;
  v_offset bigint;
  v_hash text;
  v_appended record;
  v_ignored boolean;
BEGIN
  IF current_setting('millrace.held', true) <> '' AND headers IS NULL AND idempotency_key IS NULL
      AND NOT starts_with(stream COLLATE "C", 'millrace.') AND "millrace"."is_label"(type, 256)
      AND (key IS NULL OR "millrace"."is_label"(key, 512))
      AND (tenant IS NULL OR "millrace"."is_label"(tenant, 128) AND tenant NOT IN ('.', '..'))
      AND current_setting(btrim('"millrace"', '"') || '.offsets', true) = 'continued'
      AND NOT has_function_privilege('public', '"millrace"."append"'::regproc::oid, 'EXECUTE') THEN
    -- As in append, the setting is only a hint: the lock is taken again, with a value that readers can interpret.
    SELECT s.id INTO v_stream_id FROM "millrace"."streams" s WHERE s.name = stream COLLATE "default";
    v_shown := nullif(split_part(split_part(current_setting('millrace.held'),
      ',' || "millrace"."stream_lock_key"(v_stream_id) || '=', 2), ',', 1), '')::bigint;
    IF (CASE WHEN pg_sequence_last_value('"millrace"."event_offset"') - v_shown BETWEEN 0 AND 1073741824
        THEN pg_try_advisory_xact_lock_shared("millrace"."stream_lock_key"(v_stream_id), (v_shown & 2147483647)::integer) END) THEN
      -- the statement locks the table before it takes the offset
      INSERT INTO "millrace"."events" AS e (stream_id, "offset", type, key, data, published_at, tenant, origin)
        VALUES (v_stream_id, nextval('"millrace"."event_offset"'), type, key, v_data::json, clock_timestamp(), tenant, NULL)
        RETURNING e."offset" INTO v_offset;
      v_ignored := "millrace"."wake_stream"(v_stream_id) IS NULL;
      RETURN v_offset;
    END IF;
  END IF;
  -- assignments, because PERFORM would start the executor
  v_ignored := "millrace"."assert_name"('stream', stream) IS NULL OR "millrace"."assert_labels"(coalesce(type, ''), key, tenant) IS NULL;
  IF idempotency_key IS NOT NULL THEN
    v_hash := "millrace"."content_hash"(idempotency_key, type, key, v_data, headers, tenant);
  END IF;
  v_appended := "millrace"."append"(stream COLLATE "default", ARRAY[type], ARRAY[key], ARRAY[v_data], ARRAY[v_headers],
    idempotency_key, v_hash, ARRAY[tenant]);
  v_ignored := "millrace"."wake_stream"(v_appended.o_stream_id) IS NULL;
  RETURN v_appended.o_offsets[1];
END
$$;
