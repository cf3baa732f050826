-- Compatible with processes that know 0000_baseline.
-- From drizzle/functions/called_runs.sql
-- Returns the runs that these have called, and that are cancelled with them (R15). Those of `step.call` only count with p_all.
-- With it, this also returns those that have ended, because the runs that they have called may not have.
CREATE OR REPLACE FUNCTION "millrace"."called_runs"(p_ids bigint[], p_all boolean) RETURNS SETOF bigint
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET enable_bitmapscan = off SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_sort = off SET enable_incremental_sort = off
SET plan_cache_mode = force_generic_plan SET jit = off AS $$
BEGIN
  IF p_all THEN
    RETURN QUERY
      SELECT s.child_id FROM (SELECT s.child_id FROM "millrace"."steps" s WHERE s.run_id = ANY (p_ids) OFFSET 0) s
        WHERE s.child_id IS NOT NULL;
  END IF;
  RETURN QUERY
    SELECT c.child_id FROM "millrace"."fan_outs" f
      CROSS JOIN unnest(CASE WHEN p_all THEN '{running,succeeded,failed,cancelled}' ELSE '{running}' END::text[]) AS u (state)
      CROSS JOIN LATERAL (
        SELECT c.child_id FROM "millrace"."fan_out_children" c WHERE c.state = u.state AND c.fan_out_id = f.id OFFSET 0) c
      WHERE f.run_id = ANY (p_ids);
END
$$;
--> statement-breakpoint
-- From drizzle/functions/try_lock_children.sql
-- Like try_lock_runs, for the unfinished children of these runs' fan-outs. Each child that ends meanwhile starts another, and
-- each that is locked can't. So this catches up with a busy fan-out, however long it takes to read the rest of a tree.
CREATE OR REPLACE FUNCTION "millrace"."try_lock_children"(p_ids bigint[], p_tries integer) RETURNS bigint
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET enable_bitmapscan = off SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_sort = off SET enable_incremental_sort = off
SET plan_cache_mode = force_generic_plan SET jit = off AS $$
DECLARE
  v_parents bigint[] := ARRAY(SELECT f.run_id FROM "millrace"."fan_outs" f WHERE f.run_id = ANY (p_ids));
  v_locked bigint[] := '{}';
  v_new bigint[];
  v_busy bigint;
BEGIN
  WHILE v_parents <> '{}' AND v_busy IS NULL LOOP
    v_new := ARRAY(SELECT "millrace"."called_runs"(v_parents, false) EXCEPT SELECT unnest(v_locked));
    EXIT WHEN v_new = '{}';
    v_busy := "millrace"."try_lock_runs"(v_new, false, p_tries);
    v_locked := v_locked || v_new;
  END LOOP;
  RETURN v_busy;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/try_lock_fan_outs.sql
-- Locks the fan-outs that these runs are children of. Returns the run of one that it didn't get; null: it has all. A busy one
-- passes from one acknowledgement straight to the next, so this has to queue up. It gives up before Postgres looks for a deadlock.
CREATE OR REPLACE FUNCTION "millrace"."try_lock_fan_outs"(p_ids bigint[], p_tries integer) RETURNS bigint
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET enable_bitmapscan = off SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_sort = off SET enable_incremental_sort = off
SET plan_cache_mode = force_generic_plan SET jit = off SET lock_timeout = 1 AS $$
DECLARE
  v_fan_out record;
BEGIN
  PERFORM set_config('lock_timeout', (3 * p_tries + 1)::text, true);
  FOR v_fan_out IN
    SELECT f.id, f.run_id FROM "millrace"."fan_outs" f
      WHERE f.id = ANY (ARRAY(SELECT c.fan_out_id FROM "millrace"."fan_out_children" c WHERE c.child_id = ANY (p_ids))) ORDER BY f.id
  LOOP
    BEGIN
      PERFORM FROM "millrace"."fan_outs" f WHERE f.id = v_fan_out.id FOR UPDATE;
    EXCEPTION WHEN lock_not_available THEN
      RETURN v_fan_out.run_id;
    END;
  END LOOP;
  RETURN NULL;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/callers_of.sql
-- Returns the runs that answer_callers locks when these end. The parent of a fan-out is only locked if its step ends.
CREATE OR REPLACE FUNCTION "millrace"."callers_of"(p_ids bigint[]) RETURNS SETOF bigint
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET enable_bitmapscan = off SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_sort = off SET enable_incremental_sort = off
SET plan_cache_mode = force_generic_plan SET jit = off AS $$
BEGIN
  RETURN QUERY
    SELECT s.run_id FROM (SELECT s.run_id, s.state FROM "millrace"."steps" s WHERE s.child_id = ANY (p_ids) OFFSET 0) s
      WHERE s.state = 'waiting';
END
$$;
--> statement-breakpoint
-- From drizzle/functions/try_cancel.sql
-- One attempt of cancel_runs, all or nothing. If it doesn't get a lock within p_tries, it gives back all the others, and says
-- which run or advisory lock is busy; o_ids is then null.
--
-- It locks in the order of an acknowledgement: called runs, their fan-outs and callers, keys, and then blocked messages. So a transaction
-- that it has to try again for can usually finish. Until it has them all, the runs go on and may call others.
CREATE OR REPLACE FUNCTION "millrace"."try_cancel"(
  p_ids bigint[],
  p_reason text,
  p_called boolean,
  p_running boolean,
  p_tries integer,
  OUT o_ids bigint[],
  OUT o_busy_run bigint,
  OUT o_busy_lock bigint
)
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET enable_bitmapscan = off SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_sort = off SET enable_incremental_sort = off
SET plan_cache_mode = force_generic_plan SET jit = off AS $$
DECLARE
  v_ids bigint[];
  v_tree bigint[];
  v_ends integer[];
  v_locked bigint[] := '{}';
  v_queue_ids integer[];
  v_keys text[];
BEGIN
  <<locking>>
  LOOP
    v_ids := ARRAY(
      SELECT m.id FROM "millrace"."messages" m
        WHERE m.id = ANY (p_ids) AND m.state || '' <> 'done' AND (p_running OR m.lease_token IS NULL) ORDER BY m.id);
    SELECT t.o_ids, t.o_ends INTO v_tree, v_ends FROM "millrace"."run_tree"(v_ids, p_called) t;
    EXIT WHEN v_tree = v_locked;
    o_busy_run := "millrace"."try_lock_children"(v_tree, p_tries);
    EXIT WHEN o_busy_run IS NOT NULL;
    FOR i IN REVERSE cardinality(v_ends)..1 LOOP
      o_busy_run := "millrace"."try_lock_runs"(v_tree[coalesce(v_ends[i - 1], 0) + 1:v_ends[i]], false, p_tries);
      EXIT locking WHEN o_busy_run IS NOT NULL;
    END LOOP;
    o_busy_run := "millrace"."try_lock_fan_outs"(v_tree, p_tries);
    EXIT WHEN o_busy_run IS NOT NULL;
    o_busy_run := "millrace"."try_lock_runs"(ARRAY(SELECT "millrace"."callers_of"(v_tree) EXCEPT SELECT unnest(v_tree)), true, p_tries);
    EXIT WHEN o_busy_run IS NOT NULL;
    SELECT k.o_queue_ids, k.o_keys, k.o_busy INTO v_queue_ids, v_keys, o_busy_lock FROM "millrace"."try_lock_keys"(v_tree, p_tries) k;
    EXIT WHEN o_busy_lock IS NOT NULL;
    o_busy_run := "millrace"."try_lock_runs"(v_tree, true, p_tries);
    EXIT WHEN o_busy_run IS NOT NULL;
    v_locked := v_tree;
  END LOOP;
  IF coalesce(o_busy_run, o_busy_lock) IS NOT NULL THEN
    RAISE no_data_found;
  END IF;
  IF v_ids <> '{}' THEN
    PERFORM "millrace"."end_cancelled"(v_ids, v_tree, p_reason, v_queue_ids, v_keys);
  END IF;
  o_ids := v_ids;
EXCEPTION WHEN no_data_found THEN
  NULL;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/pass_child_causes.sql
-- Like pass_causes, for the children of fan-outs. A step that this statement has ended gets its outcome again, with the causes.
CREATE OR REPLACE FUNCTION "millrace"."pass_child_causes"(p_ids bigint[], p_causes text[]) RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET enable_bitmapscan = off SET enable_hashjoin = off SET enable_mergejoin = off
SET enable_nestloop = on SET enable_sort = off SET enable_incremental_sort = off
SET plan_cache_mode = force_generic_plan SET jit = off AS $$
DECLARE
  v_ids bigint[];
  v_step record;
BEGIN
  WITH passed AS (
    UPDATE "millrace"."fan_out_children" c SET result = u.cause::json
      FROM unnest(p_ids, p_causes) AS u (id, cause) CROSS JOIN LATERAL (
        SELECT o.ctid, o.xmin, o.state FROM "millrace"."fan_out_children" o WHERE o.child_id = u.id OFFSET 0) o
      WHERE c.ctid = o.ctid AND u.cause IS NOT NULL AND o.state = 'failed' AND o.xmin = pg_current_xact_id()::xid
      RETURNING c.fan_out_id
  )
  SELECT array_agg(p.fan_out_id) INTO v_ids FROM passed p;
  FOR v_step IN
    SELECT s.ctid AS row, f.id FROM "millrace"."fan_outs" f CROSS JOIN LATERAL (
        SELECT s.ctid, s.xmin, s.position FROM "millrace"."steps" s
          WHERE s.run_id = f.run_id AND s.name = f.name AND s.kind = 'callMany' OFFSET 0) s
      WHERE f.id = ANY (v_ids) AND s.position IS NOT NULL AND s.xmin = pg_current_xact_id()::xid
  LOOP
    UPDATE "millrace"."steps" s SET result = o.o_result, bytes = coalesce(octet_length(o.o_result::text), 0)
      FROM "millrace"."fan_out_outcome"(v_step.id) o WHERE s.ctid = v_step.row;
  END LOOP;
END
$$;
