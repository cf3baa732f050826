-- Retries a failed run, which forgets its steps_from p_name (R27). If that step itself hasn't succeeded, it continues as in any
-- retry, so a called run keeps its work. Returns `retried`, `notFailed` or `noStep`. The caller ensures that it is a run of p_job.
CREATE OR REPLACE FUNCTION "millrace"."retry_from_step"(p_job text, p_id bigint, p_name text) RETURNS text
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
PLANNER (index_walk) AS $$
DECLARE
  v_first record;
  v_names text[];
BEGIN
  -- in the order of redrive_dead_letters
  PERFORM "millrace"."lock_callers"(ARRAY(SELECT d.id FROM "millrace"."dead_letters" d WHERE d.id = p_id));
  PERFORM FROM "millrace"."dead_letters" d WHERE d.id = p_id FOR UPDATE;
  IF NOT FOUND THEN
    RETURN 'notFailed';
  END IF;
  SELECT s.kind, s.state, s.position INTO v_first FROM "millrace"."steps_from"(p_id, p_name) f
    CROSS JOIN LATERAL (SELECT * FROM "millrace"."steps" s WHERE s.run_id = p_id AND s.name = p_name AND s.kind = f.o_kind OFFSET 0) s
    WHERE f.o_is_first;
  IF NOT FOUND THEN
    RETURN 'noStep';
  END IF;
  v_names := ARRAY(SELECT f.o_name FROM "millrace"."steps_from"(p_id, p_name) f WHERE f.o_kind <> 'signal');
  PERFORM "millrace"."forget_step"(p_id, f.o_name, f.o_kind) FROM "millrace"."steps_from"(p_id, p_name) f WHERE NOT f.o_is_first;
  -- the moment at which the code has reached the first step: see `moment` in src/work/steps/execution.ts
  PERFORM "millrace"."withdraw_output"(p_id, v_names, (count(*) + count(s.position) FILTER (WHERE s.name <> p_name))::integer)
    FROM "millrace"."steps" s WHERE s.run_id = p_id AND s.seen IS NOT NULL;
  -- A process only checks the last of the steps that it has kept, by its time: see src/work/steps/kept-steps.ts.
  UPDATE "millrace"."steps" s SET ended_at = s.ended_at + interval '1 microsecond' WHERE s.run_id = p_id AND s.position > v_first.position;
  -- The first step is still there, so a failure that it has reacted to isn't repeated (R7).
  PERFORM "millrace"."redrive_dead_letters"(p_job, ARRAY[p_id], 1);
  IF v_first.state IN ('succeeded', 'timedOut') THEN
    PERFORM "millrace"."forget_step"(p_id, p_name, v_first.kind);
    PERFORM "millrace"."take_back_reached"(ARRAY[p_id]);
  END IF;
  RETURN 'retried';
END
$$;
