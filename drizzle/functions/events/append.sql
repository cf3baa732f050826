-- Appends events to a stream, in the caller's transaction. The stream is created with its first event. The arrays
-- are parallel, with one element per event. With an idempotency key, a repeated call within 24 hours returns the
-- offsets of the first call (o_replayed), or raises MR002 if the content hash differs. If all events have one tenant, the key is that
-- tenant's own. It wakes nobody, so the caller calls wake_stream.
--
-- Without an idempotency key, p_content_hash is the events' origin: see assert_origin. An argument of its own would make
-- this another function, without the grants that roles have on it.
--
-- p_catalogue is the version of the stream's event types that the events were checked against ('': no types). If it
-- is outdated, nothing is stored, and o_offsets is null, or with p_must_match it raises MR007. If it is null, the
-- version isn't checked.
--
-- It runs with its owner's privileges, so that a role that publishes doesn't need privileges on the events table,
-- and can't bypass this function. That's why it has a fixed search path, and requires a grant.
CREATE OR REPLACE FUNCTION "millrace"."append"(
  p_stream text,
  p_types text[],
  p_keys text[],
  p_data text[],
  p_headers text[],
  p_idempotency_key text,
  p_content_hash text,
  p_tenants text[] DEFAULT NULL,
  p_catalogue text DEFAULT NULL,
  p_must_match boolean DEFAULT false,
  OUT o_stream_id integer,
  OUT o_offsets bigint[],
  OUT o_replayed boolean
)
LANGUAGE plpgsql VOLATILE SECURITY DEFINER SET search_path = pg_catalog, pg_temp
PLANNER (no_jit) SET enable_seqscan = off AS $$
DECLARE
  v_lock_key integer;
  v_held text;
  v_last bigint;
  v_shown bigint;
  v_hash text;
  v_catalogue uuid;
  v_shared_keys_until timestamptz;
  v_is_shared boolean;
  v_key_tenant text;
  v_origin CONSTANT text := CASE WHEN p_idempotency_key IS NULL THEN p_content_hash END;
BEGIN
  -- the condition saves each publish a call
  IF has_function_privilege('public', '"millrace"."append"'::regproc::oid, 'EXECUTE') THEN
    PERFORM "millrace"."assert_caller"('"millrace"."append"', '"millrace"."publish_event"', '"millrace"."publish_on_commit"');
  END IF;
  o_replayed := false;
  -- Millrace's own streams can only be written by roles that manage webhooks.
  IF starts_with(p_stream, 'millrace.') AND NOT has_table_privilege(
      coalesce(nullif(current_setting('role'), 'none'), session_user), '"millrace"."webhooks"', 'UPDATE') THEN
    RAISE EXCEPTION 'the stream % is written by Millrace itself', p_stream USING ERRCODE = '42501';
  END IF;
  -- Every reader has to be able to hold an event, and an index its key. If everything together is small, the events
  -- don't have to be checked one by one.
  IF pg_column_size(p_data) > 4194304 OR pg_column_size(p_headers) > 65536 OR pg_column_size(p_keys) > 2048
      OR pg_column_size(p_types) > 1024 OR pg_column_size(p_tenants) > 512 THEN
    PERFORM FROM unnest(p_types, p_keys, p_data, p_headers, p_tenants) AS e (type, key, data, headers, tenant)
      WHERE octet_length(e.data) > 4194304 OR octet_length(e.headers) > 65536 OR octet_length(e.key) > 2048
        OR octet_length(e.type) > 1024 OR octet_length(e.tenant) > 512;
    IF FOUND THEN
      RAISE EXCEPTION 'an event is too large' USING ERRCODE = 'MR006',
        DETAIL = 'At most: 4 MiB of data, 64 KiB of headers, and 256, 512 and 128 characters of type, key and tenant.';
    END IF;
  END IF;
  -- Most calls need no closer look. A header's name can be written with escapes.
  IF (CASE WHEN v_origin IS NULL THEN array_to_string(p_headers, '') ~* E'"source"|\\\\u'
      ELSE v_origin <> 'table' OR pg_trigger_depth() = 0 END) THEN
    PERFORM "millrace"."assert_origin"(p_stream, v_origin, p_headers);
  END IF;
  -- Once per session, because this may be another server than before, with a sequence that was left behind.
  IF current_setting(btrim('"millrace"', '"') || '.offsets', true) IS DISTINCT FROM 'continued' THEN
    PERFORM "millrace"."continue_offsets"(false);
  END IF;
  SELECT s.id, s.catalogue_version, s.shared_keys_until INTO o_stream_id, v_catalogue, v_shared_keys_until
    FROM "millrace"."streams" s WHERE s.name = p_stream;
  IF NOT FOUND THEN
    IF p_stream !~ '^[A-Za-z0-9][A-Za-z0-9._:-]{0,127}$' THEN
      RAISE EXCEPTION 'a stream name has 1 to 128 letters, digits, ".", "_", ":" and "-", and begins with a letter or digit'
        USING ERRCODE = '22023';
    END IF;
    o_stream_id := "millrace"."ensure_stream"(p_stream);
    SELECT s.catalogue_version INTO v_catalogue FROM "millrace"."streams" s WHERE s.id = o_stream_id;
  END IF;
  -- The ids of a source begin with its name and a line break (append_received), so callers' keys with a line break are
  -- kept apart by one in front, and tenants' keys by their tenant. Those that an earlier release has stored count until they expire.
  IF p_idempotency_key IS NOT NULL THEN
    IF strpos(p_idempotency_key, chr(10)) > 0 THEN
      PERFORM FROM "millrace"."publish_keys" k WHERE k.stream_id = o_stream_id AND k.key = p_idempotency_key
        AND k.content_hash <> '' AND k.expires_at > clock_timestamp() + interval '1 minute' AND NOT starts_with(k.key, chr(10))
        AND k.tenant IS NOT DISTINCT FROM p_tenants[1];
      IF NOT FOUND THEN
        p_idempotency_key := chr(10) || p_idempotency_key;
      END IF;
    END IF;
    IF p_tenants[1] = ALL (p_tenants) THEN
      IF v_shared_keys_until > now() THEN
        PERFORM FROM "millrace"."publish_keys" k WHERE k.stream_id = o_stream_id AND k.key = p_idempotency_key
          AND k.tenant || '' = p_tenants[1] AND k.expires_at > clock_timestamp();
        v_is_shared := FOUND;
      END IF;
      IF v_is_shared IS NOT TRUE THEN
        p_idempotency_key := "millrace"."tenant_publish_key"(p_idempotency_key, p_tenants[1]);
      END IF;
      v_key_tenant := p_tenants[1];
    END IF;
  END IF;
  IF p_catalogue <> coalesce(v_catalogue::text, '') THEN
    -- A repeated call stores nothing, so it succeeds even with outdated types. Keys that expire within a minute don't
    -- count, because they could be gone before the lookup below.
    PERFORM FROM "millrace"."publish_keys" k WHERE k.stream_id = o_stream_id AND k.key = p_idempotency_key
      AND k.expires_at > clock_timestamp() + interval '1 minute';
    IF NOT FOUND AND p_must_match THEN
      RAISE EXCEPTION 'the event types of the stream % have changed', p_stream USING ERRCODE = 'MR007';
    ELSIF NOT FOUND THEN
      RETURN;
    END IF;
  END IF;

  -- Events about a tenant's webhook belong to that tenant.
  IF p_stream = 'millrace.webhooks' THEN
    p_tenants := ARRAY(
      SELECT (SELECT w.tenant FROM "millrace"."webhooks" w WHERE w.id = k.id)
        FROM unnest(p_keys) WITH ORDINALITY AS k (id, place) ORDER BY k.place);
  END IF;

  -- Before taking the lock, because waiting here for a concurrent call with the same key must not hold back
  -- readers.
  IF p_idempotency_key IS NOT NULL THEN
    INSERT INTO "millrace"."publish_keys" AS k (stream_id, key, content_hash, tenant, expires_at)
      VALUES (o_stream_id, p_idempotency_key, p_content_hash, v_key_tenant, clock_timestamp() + interval '24 hours')
      ON CONFLICT (stream_id, key) DO UPDATE
        SET content_hash = excluded.content_hash, tenant = excluded.tenant, offsets = NULL,
          expires_at = excluded.expires_at
        WHERE k.expires_at < clock_timestamp();
    IF NOT FOUND THEN
      SELECT k.content_hash, k.offsets INTO v_hash, o_offsets FROM "millrace"."publish_keys" k
        WHERE k.stream_id = o_stream_id AND k.key = p_idempotency_key;
      IF v_hash IS DISTINCT FROM p_content_hash THEN
        RAISE EXCEPTION 'the idempotency key was used with other content' USING ERRCODE = 'MR002';
      END IF;
      o_replayed := true;
      RETURN;
    END IF;
  END IF;

  -- By this lock, readers recognise publishers among all sessions that hold such an advisory lock: see horizon. It
  -- has to come first.
  LOCK TABLE "millrace"."events" IN ROW EXCLUSIVE MODE;
  v_lock_key := "millrace"."stream_lock_key"(o_stream_id);
  -- the same as last_offset, but faster; null before the first offset
  v_last := pg_sequence_last_value('"millrace"."event_offset"');
  IF v_last IS NULL THEN
    v_last := "millrace"."last_offset"();
  END IF;
  v_shown := v_last;
  -- One lock per stream and transaction is enough, because the first one shows the lowest L. More would fill up the
  -- lock table if a transaction publishes thousands of times. The setting remembers the lock. It is local to the
  -- transaction, and is rolled back with a savepoint, as the lock is. The caller could change it, so it is only a
  -- hint: the lock is taken again, and its value has to be one that readers can interpret.
  v_held := coalesce(current_setting('millrace.held', true), '');
  IF v_held <> '' THEN
    v_shown := coalesce(
      nullif(split_part(split_part(v_held, ',' || v_lock_key || '=', 2), ',', 1), '')::bigint, v_last);
    IF v_shown NOT BETWEEN v_last - 1073741824 AND v_last THEN
      v_shown := v_last;
    END IF;
  END IF;
  -- This only fails if another database user holds an exclusive lock. Then another number avoids it.
  WHILE NOT pg_try_advisory_xact_lock_shared(v_lock_key, (v_shown & 2147483647)::integer) LOOP
    v_last := nextval('"millrace"."event_offset"');
    v_shown := v_last;
  END LOOP;
  IF v_shown = v_last THEN
    v_held := set_config('millrace.held', ',' || v_lock_key || '=' || v_last || ',' || v_held, true);
  END IF;

  -- Offsets may only be taken after this point. For a single event, the plain INSERT takes half the time.
  IF cardinality(p_types) = 1 THEN
    INSERT INTO "millrace"."events" (stream_id, "offset", type, key, data, headers, published_at, tenant, origin)
      VALUES (o_stream_id, nextval('"millrace"."event_offset"'), p_types[1], p_keys[1], p_data[1]::json,
        p_headers[1]::json, clock_timestamp(), p_tenants[1], v_origin)
      RETURNING ARRAY["offset"] INTO o_offsets;
  ELSE
    WITH inserted AS (
      INSERT INTO "millrace"."events" (stream_id, "offset", type, key, data, headers, published_at, tenant, origin)
      SELECT o_stream_id, nextval('"millrace"."event_offset"'), e.type, e.key, e.data::json, e.headers::json,
             clock_timestamp(), e.tenant, v_origin
        FROM unnest(p_types, p_keys, p_data, p_headers, p_tenants) AS e (type, key, data, headers, tenant)
      RETURNING "offset"
    )
    SELECT coalesce(array_agg(i."offset" ORDER BY i."offset"), '{}') INTO o_offsets FROM inserted i;
  END IF;

  IF p_idempotency_key IS NOT NULL THEN
    UPDATE "millrace"."publish_keys" k SET offsets = o_offsets
      WHERE k.stream_id = o_stream_id AND k.key = p_idempotency_key;
  END IF;
END
$$;

REVOKE ALL ON FUNCTION "millrace"."append"(text, text[], text[], text[], text[], text, text, text[], text, boolean)
  FROM PUBLIC;
