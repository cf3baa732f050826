-- Compatible with processes that know 0080_log_answers.
-- From drizzle/functions/base/comparable_json.sql
-- Rewrites JSON so that Postgres can read all of its strings, which fails for NUL and for half a surrogate pair. These, both halves
-- of whole pairs, and U+0001 become U+0001 and four hex digits. Two such strings are equal, or one begins with the other, exactly if
-- that is so in JavaScript.
CREATE OR REPLACE FUNCTION "millrace"."comparable_json"(p_value json) RETURNS json
LANGUAGE plpgsql IMMUTABLE STRICT SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  v_special CONSTANT text COLLATE "C" := E'\\\\u(000[01]|[dD][89a-fA-F]..)|([\\U00010000-\\U0010ffff])';
BEGIN
  IF p_value::text !~ v_special THEN
    RETURN p_value;
  END IF;
  RETURN (
    SELECT string_agg(coalesce(
        E'\\u0001' || lower(m.parts[1]),
        E'\\u0001' || to_hex(55232 + ascii(m.parts[2]) / 1024) || E'\\u0001' || to_hex(56320 + ascii(m.parts[2]) % 1024),
        m.parts[3]), '' ORDER BY m.place)::json
      FROM regexp_matches(p_value::text, v_special || E'|(\\\\.|[^\\\\\\U00010000-\\U0010ffff]+)', 'g')
        WITH ORDINALITY AS m (parts, place));
END
$$;
--> statement-breakpoint
-- From drizzle/functions/webhooks/logged_attempts.sql
-- How many attempts a successful retry took, or 0, like `successfulRetries` in src/webhooks/registry/log/delivery-row.ts.
-- It stops where the log gets older than the event, so earlier history costs nothing. The hour allows for slow requests and clocks.
CREATE OR REPLACE FUNCTION "millrace"."logged_attempts"(p_webhook_id text, p_offset bigint, p_published_at timestamptz) RETURNS integer
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_incremental_sort = off
SET max_parallel_workers_per_gather = 0 AS $$
BEGIN
  RETURN coalesce((
    SELECT CASE WHEN a.is_success THEN a.attempt END FROM (
        SELECT a.attempt, a.at, a."offset" = p_offset AND a.outcome = 'delivered' AND a.attempt > 1 AS is_success
          FROM "millrace"."attempts" a WHERE a.webhook_id BETWEEN p_webhook_id AND p_webhook_id
          ORDER BY a.webhook_id DESC, a.id DESC LIMIT 1000) a
      WHERE a.is_success OR a.at < p_published_at - interval '1 hour' LIMIT 1), 0);
END
$$;
--> statement-breakpoint
-- From drizzle/functions/base/parse_number.sql
-- Reads a JSON number as JavaScript does. Where a cast would fail, a huge number is infinite, and a tiny one is zero.
CREATE OR REPLACE FUNCTION "millrace"."parse_number"(p_text text) RETURNS double precision
LANGUAGE plpgsql IMMUTABLE STRICT SET search_path = pg_catalog, pg_temp AS $$
BEGIN
  RETURN p_text::double precision;
EXCEPTION WHEN numeric_value_out_of_range THEN
  -- the parts: the sign, the digits before the point, the zeros after "0.", and the exponent's sign and first digits
  RETURN (
    SELECT CASE WHEN coalesce(length(p[2]), -length(p[3])) + coalesce((p[4] || p[5])::bigint, 0) > 0
        THEN (p[1] || 'Infinity')::double precision ELSE 0 END
      FROM regexp_match(p_text, '(-?)(?:([1-9][0-9]*)|0[.](0*))[.0-9]*(?:[eE]([-+]?)0*([0-9]{1,12}))?') AS p);
END
$$;
--> statement-breakpoint
-- From drizzle/functions/events/matches_alternatives.sql
-- Whether a value that is no list matches one of a filter's alternatives, apart from `exists`. See matches_pattern.sql.
CREATE OR REPLACE FUNCTION "millrace"."matches_alternatives"(p_alternatives jsonb, p_value json) RETURNS boolean
LANGUAGE plpgsql IMMUTABLE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  v_number double precision;
BEGIN
  IF p_value IS NULL OR json_typeof(p_value) = 'object' THEN
    RETURN false;
  ELSIF json_typeof(p_value) <> 'number' THEN
    RETURN p_alternatives @> p_value::jsonb OR EXISTS (
      SELECT FROM jsonb_path_query(p_alternatives, '$[*] ? (@.type() == "object")') AS a
        WHERE NOT (a -> 'anything-but') @> p_value::jsonb
          OR (json_typeof(p_value) = 'string' AND starts_with(p_value #>> '{}', a ->> 'prefix')));
  END IF;
  -- jsonb would compare digits that JavaScript rounds away
  v_number := "millrace"."parse_number"(p_value::text);
  RETURN EXISTS (
    SELECT FROM jsonb_array_elements(p_alternatives) AS a
      WHERE CASE
        WHEN jsonb_typeof(a) = 'number' THEN a::double precision = v_number
        WHEN a -> 'anything-but' IS NOT NULL THEN NOT EXISTS (
          SELECT FROM jsonb_path_query(a -> 'anything-but', '$[*] ? (@.type() == "number")') AS n WHERE n::double precision = v_number)
        WHEN a -> 'numeric' IS NOT NULL THEN (
          SELECT bool_and(CASE a -> 'numeric' ->> (i - 1)
              WHEN '=' THEN v_number = b.bound
              WHEN '<' THEN v_number < b.bound
              WHEN '<=' THEN v_number <= b.bound
              WHEN '>' THEN v_number > b.bound
              WHEN '>=' THEN v_number >= b.bound END)
            FROM generate_series(1, jsonb_array_length(a -> 'numeric'), 2) AS i
            -- an infinite bound is stored as null, which JavaScript compares as zero
            CROSS JOIN LATERAL (SELECT coalesce((a -> 'numeric' ->> i)::double precision, 0) AS bound) b)
        END);
END
$$;
--> statement-breakpoint
-- From drizzle/functions/events/matches_pattern.sql
-- Whether a value matches a part of a filter, by the rules of `testOf` in src/events/streams/event-filter.ts. Both arguments come
-- from comparable_json. A null p_value is a missing field. It is json, because jsonb refuses some numbers.
CREATE OR REPLACE FUNCTION "millrace"."matches_pattern"(p_pattern jsonb, p_value json) RETURNS boolean
LANGUAGE plpgsql IMMUTABLE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
  RETURN p_pattern @> jsonb_build_array(jsonb_build_object('exists', p_value IS NOT NULL)) OR EXISTS (
    -- a list matches if any of its items does
    WITH RECURSIVE items (item) AS (
      SELECT p_value
      UNION ALL
      SELECT json_array_elements(i.item) FROM items i WHERE json_typeof(i.item) = 'array')
    SELECT FROM items i
      WHERE CASE
        WHEN json_typeof(i.item) = 'array' THEN false
        WHEN jsonb_typeof(p_pattern) = 'array' THEN "millrace"."matches_alternatives"(p_pattern, i.item)
        ELSE NOT EXISTS (SELECT FROM jsonb_each(p_pattern) f WHERE NOT "millrace"."matches_pattern"(f.value, i.item -> f.key)) END);
END
$$;
--> statement-breakpoint
-- From drizzle/functions/events/selects_event.sql
-- Whether types and a filter select an event, as `typeMatcher` and `filterMatcher` in src/events/streams decide for delivery.
-- Large data is only fetched if the filter names it.
CREATE OR REPLACE FUNCTION "millrace"."selects_event"(p_types text[], p_filter json, p_type text, p_key text, p_data json) RETURNS boolean
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
  IF cardinality(p_types) > 0 AND NOT EXISTS (
      SELECT FROM unnest(p_types) AS t WHERE t = p_type OR (right(t, 1) = '*' AND starts_with(p_type, left(t, -1)))) THEN
    RETURN false;
  END IF;
  RETURN NOT EXISTS (
    SELECT FROM jsonb_each(nullif("millrace"."comparable_json"(p_filter)::jsonb, 'null')) f
      WHERE NOT "millrace"."matches_pattern"(f.value, "millrace"."comparable_json"(
        CASE f.key WHEN 'type' THEN to_json(p_type) WHEN 'key' THEN to_json(p_key) ELSE p_data END)));
END
$$;
--> statement-breakpoint
-- From drizzle/functions/webhooks/event_deliveries.sql
-- Public: see docs/reference/sql.md. The state of an event at each webhook that selects it.
--
-- The rules are those of `createFates` in src/webhooks/registry/log/delivery-fate.ts, and test/webhooks/delivery/sql-deliveries.ci.test.ts
-- compares the two. Without ROWS, Postgres would expect 1,000 rows from each call, and plan the caller's join for that.
CREATE OR REPLACE FUNCTION "millrace"."event_deliveries"(stream text, event_offset bigint)
RETURNS TABLE (webhook_id text, tenant text, state text, attempts integer, last_status integer, next_attempt_at timestamptz)
LANGUAGE plpgsql STABLE SECURITY DEFINER ROWS 2 SET search_path = pg_catalog, pg_temp
SET jit = off SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_incremental_sort = off
SET max_parallel_workers_per_gather = 0 AS $$
DECLARE
  v_stream text COLLATE "default" := stream;
BEGIN
  PERFORM "millrace"."assert_caller"('"millrace"."event_deliveries"');
  RETURN QUERY
    SELECT w.id, w.tenant,
        CASE
          WHEN d.state = 'blocked' THEN 'waiting'
          WHEN d.state IS NOT NULL THEN d.state
          WHEN s.skipped AND s.is_taken IS NOT TRUE THEN 'skipped'
          WHEN (e."offset" <= w."offset" OR (w.settled -> 'done')::jsonb @> to_jsonb(e."offset")
            OR (e."offset" <= (w.settled ->> 'to')::bigint AND NOT (w.settled -> 'open')::jsonb @> to_jsonb(e."offset"))) IS NOT TRUE
            THEN 'waiting'
          WHEN (SELECT true FROM "millrace"."skipped_events" k WHERE k.webhook_id = w.id AND k."offset" = e."offset") THEN 'skipped'
          ELSE 'delivered' END,
        coalesce(d.attempts, "millrace"."logged_attempts"(w.id, e."offset", e.published_at)),
        d.last_status,
        CASE WHEN d.state = 'retrying' THEN coalesce(d.planned_at, d.due_at) END
      FROM "millrace"."events" e
      -- the orders choose the indexes that leave out other tenants' webhooks
      CROSS JOIN LATERAL (
        (SELECT w.id, w.tenant, w."offset", w.settled FROM "millrace"."webhooks" w
          WHERE w.stream_id = e.stream_id AND w.tenant IS NULL ORDER BY "millrace"."format_key"(w.stream_id, w.format), w.tenant)
        UNION ALL
        (SELECT w.id, w.tenant, w."offset", w.settled FROM "millrace"."webhooks" w
          WHERE w.stream_id = e.stream_id AND w.tenant BETWEEN e.tenant AND e.tenant ORDER BY w.tenant, w.id)) w
      LEFT JOIN LATERAL (
        SELECT s.after, s.skipped, s.types, s.filter, s.skipped AND e."offset" = ANY (s.taken) AS is_taken
          FROM "millrace"."webhook_spans" s WHERE s.webhook_id = w.id AND s.after < e."offset" ORDER BY s.after DESC LIMIT 1) s ON true
      LEFT JOIN LATERAL (
        SELECT * FROM "millrace"."deliveries" d WHERE d.webhook_id = w.id AND d."offset" = e."offset" LIMIT 1) d ON true
      WHERE e.stream_id = (SELECT t.id FROM "millrace"."streams" t WHERE t.name = v_stream) AND e."offset" = event_offset
        AND (d.state IS NOT NULL OR s.is_taken
          OR (s.after IS NOT NULL AND "millrace"."selects_event"(s.types, s.filter, e.type, e.key, e.data)));
END
$$;

REVOKE ALL ON FUNCTION "millrace"."event_deliveries" FROM PUBLIC;
