-- Writes the row of a process or of an app's drains (O1). src/admin/health/workers.ts describes p_worker. Returns false, and
-- removes the row, if the database belongs to another environment.
--
-- It waits for no other worker. Drains share a row, so they write it once a second at most, and not while another one does.
-- Whoever adds a row removes those that have ended, so they never pile up.
CREATE OR REPLACE FUNCTION "millrace"."note_worker"(p_worker json, p_environment text) RETURNS boolean
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
PLANNER (no_jit) AS $$
DECLARE
  v_now CONSTANT timestamptz := clock_timestamp();
  v_own record;
  v_seen_at timestamptz;
BEGIN
  SELECT r.*, split_part(r.name, ':', 1) AS kind INTO v_own FROM json_to_record(p_worker) AS r (
    name text, host text, version text, app text, deployment text, hash text, jobs text[], refusal text,
    "runsForMs" double precision, "pollsForMs" double precision, "sleepsForMs" double precision);
  IF NOT EXISTS (
    SELECT FROM "millrace"."installation" i WHERE "millrace"."belongs_to_environment"(i.environment, i.database_identity, p_environment)
  ) THEN
    DELETE FROM "millrace"."workers" w WHERE w.name = v_own.name;
    RETURN false;
  END IF;
  SELECT w.seen_at INTO v_seen_at FROM "millrace"."workers" w WHERE w.name = v_own.name;
  IF v_own.kind = 'drain' THEN
    IF v_seen_at BETWEEN v_now - interval '1 second' AND v_now THEN
      RETURN true;
    ELSIF NOT pg_try_advisory_xact_lock("millrace"."worker_lock"(v_own.name)) THEN
      RETURN true;
    END IF;
  END IF;
  INSERT INTO "millrace"."workers" (
      name, kind, host, version, app, deployment, hash, jobs, refusal, database_identity, started_at, seen_at, polls_until, sleeps_until)
    VALUES (v_own.name, v_own.kind, v_own.host, v_own.version, v_own.app, v_own.deployment, v_own.hash, v_own.jobs, v_own.refusal,
      "millrace"."database_identity"(), v_now - v_own."runsForMs" * interval '1 ms', v_now,
      v_now + v_own."pollsForMs" * interval '1 ms', v_now + v_own."sleepsForMs" * interval '1 ms')
    ON CONFLICT (name) DO UPDATE
      SET version = excluded.version, deployment = excluded.deployment, database_identity = excluded.database_identity,
          refusal = excluded.refusal, seen_at = v_now, polls_until = excluded.polls_until, sleeps_until = excluded.sleeps_until;

  IF v_seen_at IS NULL AND v_own.kind = 'drain' THEN
    -- the drains of a current deployment stay, however long their app is idle
    DELETE FROM "millrace"."workers" w WHERE w.name = ANY (ARRAY(
      SELECT o.name FROM "millrace"."workers" o
        WHERE starts_with(o.name, 'drain:') AND o.seen_at < v_now - interval '24 hours' AND NOT EXISTS (
          SELECT FROM "millrace"."deployments" d WHERE d.state = 'current' AND starts_with(d.hash, split_part(o.name, ':', 2)))
        FOR UPDATE SKIP LOCKED));
  ELSIF v_seen_at IS NULL THEN
    -- A process that ends in its sleep can't say so, and one that starts on its host with some of its jobs is probably its
    -- successor. If not, it is back when it wakes.
    -- A row that was written since this call began is newer than what the locks have shown.
    DELETE FROM "millrace"."workers" w WHERE w.name = ANY (ARRAY(
      SELECT o.name FROM "millrace"."workers" o LEFT JOIN "millrace"."present_workers"() p ON p.o_name = o.name
        WHERE o.kind <> 'drain' AND o.seen_at < v_now AND (p.o_name IS NULL
          OR p.o_state = 'sleeping' AND (o.kind, o.host, o.app) IS NOT DISTINCT FROM (v_own.kind, v_own.host, v_own.app)
            AND (o.jobs && v_own.jobs OR o.jobs = v_own.jobs)
            AND o.seen_at < v_now - v_own."runsForMs" * interval '1 ms')
        FOR UPDATE OF o SKIP LOCKED));
  END IF;
  RETURN true;
END
$$;
