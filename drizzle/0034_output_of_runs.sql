-- Compatible with processes that know 0000_baseline.
CREATE TABLE "millrace"."run_entries" (
	"run_id" bigint NOT NULL,
	"at" timestamp with time zone NOT NULL,
	"bytes" bigint NOT NULL,
	"lease" uuid NOT NULL,
	"number" integer NOT NULL,
	"position" integer NOT NULL,
	"attempt" integer NOT NULL,
	"kind" text NOT NULL,
	"type" text NOT NULL,
	"step" text,
	"data" json NOT NULL,
	CONSTRAINT "run_entries_run_id_kind_position_pk" PRIMARY KEY("run_id","kind","position")
);
--> statement-breakpoint
-- From drizzle/functions/append_entries.sql
-- Appends to the output, the logs and the errors of any number of runs, if their leases are held. Repeating it has no
-- effect. src/steps/append-entries.ts describes the request. p_data is parallel to p_entries, and `run` is a position in
-- p_runs. Returns `held`, `lost` or `busy` for each run. With several runs, it waits for none, like save_steps.
CREATE OR REPLACE FUNCTION "millrace"."append_entries"(p_runs json, p_entries json, p_data text[], p_kinds json) RETURNS text
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET enable_bitmapscan = off SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET plan_cache_mode = force_generic_plan SET jit = off AS $$
DECLARE
  v_is_alone boolean := json_array_length(p_runs) = 1;
  v_now timestamptz;
  -- parallel to p_runs; the id is null unless the run is held
  v_ids bigint[];
  v_leases uuid[];
  v_leases_ms integer[];
  v_touched bigint[];
  v_emitting bigint[];
  v_entry record;
BEGIN
  IF v_is_alone THEN
    PERFORM FROM "millrace"."messages" m WHERE m.id = (p_runs -> 0 ->> 'id')::bigint FOR UPDATE;
  END IF;
  v_now := clock_timestamp();
  SELECT array_agg(m.id), array_agg(r.lease), array_agg(r."leaseMs"), array_agg(m.id) FILTER (WHERE r.emits AND m.is_unmarked),
      -- extend_messages skips a locked row, so this renews the lease well before that is due
      array_agg(m.id) FILTER (WHERE r.emits AND m.is_unmarked OR m.due_at < v_now + r."leaseMs" * interval '0.75 ms')
    INTO v_ids, v_leases, v_leases_ms, v_emitting, v_touched
    FROM json_to_recordset(p_runs) AS r (id bigint, lease uuid, "leaseMs" integer, emits boolean)
    LEFT JOIN LATERAL (
      SELECT m.id, m.due_at, m.headers ->> 'millrace-output' IS NULL AS is_unmarked FROM "millrace"."messages" m
        WHERE m.id = r.id AND m.lease_token = r.lease FOR UPDATE SKIP LOCKED) m ON true;

  IF v_touched IS NOT NULL THEN
    -- the header tells later claims that there is output
    UPDATE "millrace"."messages" m
      SET due_at = greatest(m.due_at, v_now + v_leases_ms[array_position(v_ids, m.id)] * interval '1 ms'),
          headers = CASE WHEN m.id = ANY (v_emitting) THEN (coalesce(m.headers::jsonb, '{}') || '{"millrace-output": "1"}')::json
            ELSE m.headers END
      WHERE m.id = ANY (v_touched);
  END IF;

  FOR v_entry IN
    WITH added AS (
      INSERT INTO "millrace"."run_entries" (run_id, kind, position, at, bytes, lease, number, attempt, step, type, data)
        SELECT v_ids[e.run], e.kind, coalesce(l.position, 0) + e.number - coalesce(l.number, 0), v_now - e."ageMs" * interval '1 ms',
            coalesce(l.bytes, 0) + sum(octet_length(e.unnest)) OVER (PARTITION BY e.run, e.kind ORDER BY e.number ROWS UNBOUNDED PRECEDING),
            v_leases[e.run], e.number, e.attempt, e.step, e.type, e.unnest::json
          FROM ROWS FROM (
            json_to_recordset(p_entries) AS (run integer, number integer, kind text, type text, step text, attempt integer, "ageMs" bigint),
            unnest(p_data)) e
          LEFT JOIN LATERAL (
            SELECT l.position, l.bytes, CASE WHEN l.lease = v_leases[e.run] THEN l.number END AS number FROM "millrace"."run_entries" l
              WHERE l.run_id = v_ids[e.run] AND l.kind = e.kind ORDER BY l.position DESC LIMIT 1) l ON true
          WHERE v_ids[e.run] IS NOT NULL AND e.number > coalesce(l.number, 0)
        RETURNING run_id, kind, position, step, CASE WHEN kind = 'output' AND type = 'restart' THEN data::text::integer END AS withdraws
    )
    SELECT a.* FROM added a WHERE a.withdraws IS NOT NULL
    UNION ALL
    SELECT a.run_id, a.kind, max(a.position) - (p_kinds -> a.kind ->> 'keepLast')::integer, NULL, NULL FROM added a
      GROUP BY a.run_id, a.kind HAVING max(a.position) > (p_kinds -> a.kind ->> 'keepLast')::integer
  LOOP
    IF v_entry.withdraws IS NULL THEN
      DELETE FROM "millrace"."run_entries" e WHERE e.run_id = v_entry.run_id AND e.kind = v_entry.kind AND e.position <= v_entry.position;
    ELSE
      DELETE FROM "millrace"."run_entries" e
        WHERE e.run_id = v_entry.run_id AND e.kind = 'output' AND e.position >= v_entry.withdraws AND e.position < v_entry.position
          AND e.type = 'chunk' AND e.step IS NOT DISTINCT FROM v_entry.step;
    END IF;
  END LOOP;

  RETURN array_to_string(ARRAY(
    SELECT CASE WHEN u.id IS NOT NULL THEN 'held' WHEN v_is_alone THEN 'lost' ELSE 'busy' END FROM unnest(v_ids) AS u (id)), ',');
END
$$;
--> statement-breakpoint
-- From drizzle/functions/describe_output.sql
-- Returns what a worker has to know of a run's output, as JSON: see src/steps/stored-output.ts.
CREATE OR REPLACE FUNCTION "millrace"."describe_output"(p_id bigint) RETURNS text
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET enable_bitmapscan = off SET plan_cache_mode = force_generic_plan SET jit = off AS $$
DECLARE
  v_mark record;
BEGIN
  SELECT e.position, e.data INTO v_mark FROM "millrace"."run_entries" e
    WHERE e.run_id = p_id AND e.kind = 'output' AND e.type = 'mark' ORDER BY e.position DESC LIMIT 1;
  RETURN json_build_object(
    'last', coalesce((SELECT max(e.position) FROM "millrace"."run_entries" e WHERE e.run_id = p_id AND e.kind = 'output'), 0),
    'markedUntil', coalesce(v_mark.data, '0'),
    'sources', ARRAY(
      SELECT to_json(s) FROM (
        SELECT e.step, e.step IS NULL AND e.position < coalesce(v_mark.position, 0) AS "isFinal",
            min(e.position) AS "from", count(*), sum(octet_length(e.data::text)) AS bytes
          FROM "millrace"."run_entries" e WHERE e.run_id = p_id AND e.kind = 'output' AND e.type = 'chunk' GROUP BY 1, 2) s))::text;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/remove_runs.sql
-- Deletes runs that have ended, with their steps, entries and dead letters. Returns how many. It skips those that are
-- just being retried, or get a copy of their event's data.
CREATE OR REPLACE FUNCTION "millrace"."remove_runs"(p_ids bigint[]) RETURNS integer
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET enable_bitmapscan = off SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_sort = off SET enable_incremental_sort = off
SET plan_cache_mode = force_generic_plan SET jit = off AS $$
DECLARE
  v_dead bigint[] := ARRAY(SELECT d.id FROM "millrace"."dead_letters" d WHERE d.id = ANY (p_ids) ORDER BY d.id FOR UPDATE SKIP LOCKED);
  v_busy bigint[] := ARRAY(SELECT d.id FROM "millrace"."dead_letters" d WHERE d.id = ANY (p_ids) AND d.id <> ALL (v_dead) ORDER BY d.id);
  v_ids bigint[];
  v_sharing bigint[] := ARRAY(SELECT e.run_id FROM "millrace"."run_events" e WHERE e.run_id = ANY (p_ids) FOR UPDATE SKIP LOCKED);
BEGIN
  v_busy := v_busy || ARRAY(
    SELECT e.run_id FROM "millrace"."run_events" e WHERE e.run_id = ANY (p_ids) EXCEPT SELECT unnest(v_sharing));
  v_ids := ARRAY(
    SELECT r.id FROM "millrace"."runs" r
      WHERE r.id = ANY (p_ids) AND r.id <> ALL (v_busy) AND (SELECT m.id FROM "millrace"."messages" m WHERE m.id = r.id) IS NULL
      FOR UPDATE SKIP LOCKED);
  DELETE FROM "millrace"."runs" r WHERE r.id = ANY (v_ids);
  DELETE FROM "millrace"."steps" s WHERE s.run_id = ANY (v_ids);
  DELETE FROM "millrace"."run_entries" e WHERE e.run_id = ANY (v_ids);
  IF v_sharing <> '{}' THEN
    DELETE FROM "millrace"."run_events" e WHERE e.run_id = ANY (v_ids);
  END IF;
  IF v_dead <> '{}' THEN
    DELETE FROM "millrace"."dead_letters" d WHERE d.id = ANY (v_ids);
  END IF;
  RETURN cardinality(v_ids);
END
$$;
--> statement-breakpoint
-- From drizzle/functions/read_output.sql
-- Returns a page of a run's output as JSON: see OutputPage in src/api/output.ts. It has at most 1,000 parts, and p_bytes
-- besides the first one.
CREATE OR REPLACE FUNCTION "millrace"."read_output"(p_id bigint, p_after integer, p_bytes integer) RETURNS text
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET enable_bitmapscan = off SET enable_sort = off SET enable_incremental_sort = off
SET plan_cache_mode = force_generic_plan SET jit = off AS $$
BEGIN
  RETURN (
    SELECT format('{"parts":[%s],"next":%s,"hasMore":%s}',
        string_agg(format('{"type":"%s","position":%s,"step":%s,"%s":%s}', e.type, e.position, coalesce(to_json(e.step), 'null'),
          CASE e.type WHEN 'chunk' THEN 'value' ELSE 'from' END, e.data), ',') FILTER (WHERE e.fits AND e.type <> 'mark'),
        coalesce(max(e.position) FILTER (WHERE e.fits), p_after), (bool_or(NOT e.fits) IS TRUE)::text)
      FROM (
        SELECT e.position, e.type, e.step, e.data, row_number() OVER w <= 1000 AND e.bytes - first_value(e.bytes) OVER w <= p_bytes AS fits
          FROM "millrace"."run_entries" e WHERE e.run_id = p_id AND e.kind = 'output' AND e.position > p_after
          WINDOW w AS (ORDER BY e.position ROWS UNBOUNDED PRECEDING) ORDER BY e.position LIMIT 1001) e);
END
$$;
