-- Compatible with processes that know 0097_older_grants.
-- From drizzle/functions/base/is_deeper_than.sql
-- Whether a JSON text is nested deeper than p_levels. It doesn't parse the text, so no depth can exhaust the stack. Unpaired brackets
-- may count as too deep.
CREATE OR REPLACE FUNCTION "millrace"."is_deeper_than"(p_json text, p_levels integer) RETURNS boolean
LANGUAGE plpgsql IMMUTABLE STRICT SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  v_text CONSTANT text COLLATE "C" := p_json;
  -- a string, or a character that is no bracket
  v_flat CONSTANT text := E'[^][{}"\\\\]|"(?:[^"\\\\]|\\\\.)*"';
  v_brackets text COLLATE "C";
BEGIN
  -- if the beginning alone has too many braces, the rest needs no counting
  IF split_part(left(v_text, octet_length(v_text) / 16), '{', p_levels + 2) = ''
      AND octet_length(v_text) - octet_length(replace(replace(v_text, '[', ''), '{', '')) <= p_levels THEN
    RETURN false;
  END IF;
  -- One pattern recognizes texts of up to 32 levels, in a tenth of the time that the rest takes. It needs four bytes for each character.
  IF p_levels >= 32 AND octet_length(v_text) <= 4194304
      AND v_text ~ ('^' || repeat('(?:' || v_flat || '|[[{]', 32) || '(?:' || v_flat || ')*' || repeat('[]}])*', 32) || '$') THEN
    RETURN false;
  END IF;
  SELECT translate(regexp_replace(string_agg(p.part, '' ORDER BY p.place), '[^][{}]+', '', 'g'), '{}', '[]')
    INTO v_brackets
    FROM string_to_table(replace(replace(v_text, E'\\\\', ''), E'\\"', ''), '"') WITH ORDINALITY AS p (part, place)
    WHERE p.place % 2 = 1;
  -- each round removes the innermost level
  FOR v_level IN 1..p_levels LOOP
    v_brackets := replace(v_brackets, '[]', '');
    EXIT WHEN v_brackets = '';
  END LOOP;
  RETURN v_brackets <> '';
END
$$;
--> statement-breakpoint
-- From drizzle/functions/webhooks/overdue_retries.sql
-- Lists the webhooks that have had a retry due since p_before: up to p_scan for each format. o_capped: there may be others.
CREATE OR REPLACE FUNCTION "millrace"."overdue_retries"(p_before timestamptz, p_scan integer, OUT o_ids text[], OUT o_capped boolean)
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_incremental_sort = off AS $$
DECLARE
  -- as in webhooks_behind
  v_most CONSTANT integer := least(p_scan, 5000);
BEGIN
  SELECT array_agg(w.id), count(*) >= v_most INTO o_ids, o_capped
    FROM (SELECT '' UNION ALL SELECT "millrace"."format_key"(f.o_stream_id, f.o_name) FROM "millrace"."formats_in_use"() f) k (format)
    CROSS JOIN LATERAL (
      SELECT w.id FROM "millrace"."webhooks" w
        WHERE "millrace"."format_key"(w.stream_id, w.format) = k.format AND "millrace"."is_due"(w, p_before)
        ORDER BY w.due_at LIMIT v_most) w;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/webhooks/unrouted_events.sql
-- Finds out who has events that the backlog doesn't cover yet: those after `routed_streams.through`. o_last has the offset of each
-- tenant's last one under "STREAM_ID TENANT", and that of the stream's last one under "STREAM_ID ".
--
-- o_capped: there are more than p_limit. Then it also reads the last ones before p_before, in case `through` is just out of date.
CREATE OR REPLACE FUNCTION "millrace"."unrouted_events"(p_before timestamptz, p_limit integer, OUT o_last jsonb, OUT o_capped boolean)
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_incremental_sort = off AS $$
BEGIN
  WITH streams AS MATERIALIZED (
    SELECT s.*, (SELECT true FROM "millrace"."webhooks" w WHERE w.stream_id = s.id AND w.tenant IS NOT NULL ORDER BY w.tenant LIMIT 1) AS has_tenants
      FROM (
        SELECT s.*, (SELECT e."offset" FROM "millrace"."events" e WHERE e.stream_id = s.id AND e."offset" > s.through ORDER BY e."offset" DESC LIMIT 1) AS head
          FROM (
            -- a join would search for each stream's row
            SELECT s.id, max(s.through) AS through FROM (
              SELECT s.id, 0 AS through FROM "millrace"."streams" s
              UNION ALL SELECT r.stream_id, r.through FROM "millrace"."routed_streams" r) s GROUP BY s.id) s OFFSET 0) s
      -- a burst leaves `through` behind, and must not hide the streams that are busy now
      WHERE s.head IS NOT NULL ORDER BY s.head DESC
  ), oldest AS MATERIALIZED (
    SELECT s.id, e.* FROM streams s CROSS JOIN LATERAL (
        SELECT e.tenant, e."offset" FROM "millrace"."events" e WHERE e.stream_id = s.id AND e."offset" > s.through ORDER BY e."offset") e
      WHERE s.has_tenants LIMIT p_limit
  ), newest AS (
    SELECT s.id, e.* FROM (SELECT s.id, "millrace"."offset_at"(s.id, p_before) AS last FROM streams s WHERE s.has_tenants LIMIT 50) s
      CROSS JOIN LATERAL (
        SELECT e.tenant, e."offset" FROM "millrace"."events" e WHERE e.stream_id = s.id AND e."offset" <= s.last
          ORDER BY e."offset" DESC LIMIT 500) e
      WHERE (SELECT count(*) FROM oldest) = p_limit
  )
  SELECT jsonb_object_agg(concat(e.id, ' ', e.tenant), e.last), (SELECT count(*) FROM oldest) = p_limit INTO o_last, o_capped FROM (
    SELECT e.id, coalesce(e.tenant, '') AS tenant, max(e."offset") AS last
      FROM (TABLE oldest UNION ALL TABLE newest UNION ALL SELECT s.id, NULL, s.head FROM streams s) e GROUP BY 1, 2) e;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/webhooks/webhooks_behind.sql
-- Lists up to p_scan active webhooks that have an event which they haven't tried, the oldest first. o_since: when the oldest was
-- published. o_capped: there may be others.
--
-- With fewer than p_scan webhooks, or only a few for each stream, it checks each. Otherwise, it checks those that are leased, are in
-- the backlog, or have events that the backlog doesn't cover yet. If that can't tell, it also checks up to ten times p_scan others.
--
-- @param p_before only events from before then, and no webhooks whose events wait for a retry or a pause; null: all
CREATE OR REPLACE FUNCTION "millrace"."webhooks_behind"(
  p_before timestamptz, p_scan integer, OUT o_ids text[], OUT o_since timestamptz, OUT o_capped boolean)
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_incremental_sort = off
SET max_parallel_workers_per_gather = 0 AS $$
DECLARE
  -- looking at a stream costs as much as checking two webhooks
  v_few CONSTANT integer := greatest(p_scan, 2 * (SELECT count(*) FROM "millrace"."streams"));
  v_most CONSTANT integer := greatest(10 * p_scan, v_few);
  -- unread_events would take many seconds for all customers, and in an outage the exact number doesn't matter
  v_asked CONSTANT integer := 10000;
  v_listed CONSTANT integer := least(p_scan, 5000);
  v_checks_all boolean := NOT EXISTS (SELECT w."offset" FROM "millrace"."webhooks" w OFFSET v_few - 1);
  v_reads_all boolean := true;
  v_events integer;
  v_last jsonb;
  v_ids text[];
BEGIN
  IF NOT v_checks_all THEN
    -- With more of these events than webhooks, checking each webhook is cheaper. The statistics may know too few of those.
    SELECT least(v_most, greatest(v_few, c.reltuples)) INTO v_events FROM pg_class c WHERE c.oid = '"millrace"."webhooks"'::regclass::oid;
    SELECT u.o_last, u.o_capped INTO v_last, o_capped FROM "millrace"."unrouted_events"(coalesce(p_before, 'infinity'), v_events) u;
    IF o_capped AND v_events < v_most THEN
      v_checks_all := NOT EXISTS (SELECT w."offset" FROM "millrace"."webhooks" w OFFSET v_most);
      SELECT u.o_last, u.o_capped INTO v_last, o_capped FROM "millrace"."unrouted_events"(coalesce(p_before, 'infinity'), v_most) u
        WHERE NOT v_checks_all;
    END IF;
  END IF;
  IF v_checks_all THEN
    o_capped := false;
  ELSE
    WITH RECURSIVE lines (format) AS (
      (SELECT b.format FROM "millrace"."backlog" b ORDER BY b.format LIMIT 1)
      UNION ALL
      SELECT (SELECT b.format FROM "millrace"."backlog" b WHERE b.format > k.format ORDER BY b.format LIMIT 1) FROM lines k WHERE k.format IS NOT NULL
    )
    SELECT array_agg(b.webhook_id), o_capped OR count(*) >= p_scan INTO v_ids, o_capped
      FROM lines k CROSS JOIN LATERAL (
        SELECT b.webhook_id FROM "millrace"."backlog" b
          WHERE b.format = k.format AND b.due_at <= CASE WHEN p_before IS NULL THEN 'infinity' ELSE now() END
          ORDER BY b.due_at LIMIT p_scan) b;
    -- the backlog is incomplete until its stream has been checked
    o_capped := o_capped OR EXISTS (SELECT FROM "millrace"."routed_streams" r WHERE r.checked_at = 'epoch' AND r.through > 0);
    v_ids := v_ids || ARRAY(SELECT unnest(l.webhook_ids) FROM "millrace"."webhook_leases" l LIMIT p_scan);
    IF o_capped THEN
      o_capped := EXISTS (SELECT w."offset" FROM "millrace"."webhooks" w OFFSET v_most);
      v_checks_all := NOT o_capped;
      v_ids := v_ids || ARRAY(SELECT w.id FROM "millrace"."webhooks" w WHERE o_capped LIMIT 10 * p_scan);
    END IF;
    -- finding a webhook by an index takes about four pages
    v_reads_all := v_checks_all OR 4 * (cardinality(v_ids) + (SELECT count(*) FROM jsonb_object_keys(v_last)))
      > pg_relation_size('"millrace"."webhooks"') / 8192;
  END IF;
  WITH unrouted AS (
    SELECT split_part(l.key, ' ', 1)::integer AS stream_id, substr(l.key, strpos(l.key, ' ') + 1) AS tenant, l.value::bigint AS last
      FROM jsonb_each(v_last) l WHERE NOT v_reads_all
  ), likely AS MATERIALIZED (
    SELECT w.id, w.stream_id, w.tenant, w."offset" FROM (
        SELECT * FROM "millrace"."webhooks" w WHERE v_reads_all
          AND (v_checks_all OR w."offset" < (v_last -> concat(w.stream_id, ' ', w.tenant))::bigint OR w.id IN (SELECT unnest(v_ids)))
        UNION ALL
        (SELECT * FROM "millrace"."webhooks" w WHERE NOT v_reads_all AND w.id = ANY (v_ids) OFFSET 0)
        UNION ALL
        -- BETWEEN and ORDER BY choose the indexes
        SELECT w.* FROM unrouted u CROSS JOIN LATERAL (
            (SELECT * FROM "millrace"."webhooks" w WHERE u.tenant = '' AND w.stream_id = u.stream_id AND w.tenant IS NULL
              ORDER BY "millrace"."format_key"(w.stream_id, w.format), w.tenant OFFSET 0)
            UNION ALL
            (SELECT * FROM "millrace"."webhooks" w WHERE u.tenant <> '' AND w.stream_id = u.stream_id AND w.tenant BETWEEN u.tenant AND u.tenant
              ORDER BY w.tenant OFFSET 0)) w
          WHERE w."offset" < u.last AND w.id NOT IN (SELECT unnest(v_ids))) w
      WHERE "millrace"."is_active"(w) AND (p_before IS NULL OR "millrace"."takes_events"(w)) LIMIT 2 * v_most
  ), behind AS MATERIALIZED (
    SELECT w.*, f.o_first FROM likely w CROSS JOIN LATERAL "millrace"."first_event"(w.stream_id, w.tenant, w."offset") f
      ORDER BY f.o_first LIMIT v_asked
  )
  SELECT coalesce(array_agg(b.id ORDER BY b.since, b.o_first), '{}'), min(b.since),
      o_capped OR count(*) = v_listed OR (SELECT count(*) FROM likely) = 2 * v_most OR (SELECT count(*) FROM behind) = v_asked
    INTO o_ids, o_since, o_capped FROM (
      SELECT b.id, b.o_first, u.o_untried_since AS since
        FROM behind b CROSS JOIN LATERAL "millrace"."unread_events"(b.stream_id, 'webhook', coalesce(b.tenant, ''), b.id, 1) u
        WHERE u.o_untried_since < coalesce(p_before, 'infinity') AND (p_before IS NULL
          OR (SELECT e.published_at FROM "millrace"."events" e WHERE e.stream_id = b.stream_id AND e."offset" = b.o_first) < p_before)
        LIMIT v_listed) b;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/webhooks/overdue_webhooks.sql
-- Lists the webhooks that may have had work due since p_before: up to p_scan with an event, and for each format as many with a retry.
-- o_capped: there may be others.
CREATE OR REPLACE FUNCTION "millrace"."overdue_webhooks"(p_before timestamptz, p_scan integer, OUT o_ids text[], OUT o_capped boolean)
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_incremental_sort = off AS $$
BEGIN
  SELECT b.o_ids || r.o_ids, b.o_capped OR r.o_capped INTO o_ids, o_capped
    FROM "millrace"."webhooks_behind"(p_before, p_scan) b, "millrace"."overdue_retries"(p_before, p_scan) r;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/base/storable_json.sql
-- Checks data as src/base/json/storable-json.ts does, and returns the text to store. The insert checks its syntax.
--
-- @param p_type the type of the value that the caller has passed
CREATE OR REPLACE FUNCTION "millrace"."storable_json"(p_data text, p_type regtype) RETURNS text
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  v_trimmed bytea;
  v_text text COLLATE "C";
BEGIN
  IF p_type <> ALL ('{text,varchar,json,jsonb}'::regtype[]) THEN
    RAISE EXCEPTION 'data must be text, json or jsonb: convert other values with to_jsonb()' USING ERRCODE = '22023';
  ELSIF p_data IS NULL THEN
    RAISE EXCEPTION 'data must not be NULL: for no data, pass ''null'' or ''{}''' USING ERRCODE = '22023';
  END IF;
  -- As bytes, because btrim first lists all characters of a text, which takes almost as long as storing them.
  v_trimmed := btrim(convert_to(p_data, 'SQL_ASCII'), E' \t\r\n'::bytea);
  v_text := CASE WHEN octet_length(v_trimmed) = octet_length(p_data) THEN p_data ELSE convert_from(v_trimmed, 'SQL_ASCII') END;
  IF octet_length(v_text) > 4194304 THEN
    RAISE EXCEPTION 'data is larger than 4 MiB' USING ERRCODE = '22023';
  END IF;
  -- the length saves small data a call, and the cast reports unpaired brackets as a syntax error
  IF octet_length(v_text) > 1024 AND "millrace"."is_deeper_than"(v_text, 512) THEN
    PERFORM v_text::json;
    PERFORM "millrace"."assert_argument"(false, 'data is nested deeper than 512 levels');
  END IF;
  RETURN v_text;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/events/publish_text.sql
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
