-- Makes a deployment the current one of its app, and returns its id. The caller has locked `deployments`.
--
-- Without a name, only a job in common, under any of its names, shows that two deployments are one app, or a format if the earlier
-- one has no jobs. Others may be an earlier version, or another service. So they are only displaced: their jobs stop, and continue
-- without a gap as soon as they show a sign of life.
CREATE OR REPLACE FUNCTION "millrace"."apply_declarations"(
  p_app text,
  p_hash text,
  p_declarations jsonb,
  p_cron_times jsonb,
  p_since timestamptz
) RETURNS integer
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  v_id integer;
  v_item jsonb;
  v_job record;
  v_names text[] := "millrace"."all_job_names"(p_declarations);
  v_formats text[] := "millrace"."declared_formats"(p_declarations);
  v_replaced integer[];
  v_before jsonb;
BEGIN
  -- Retention can't note a deletion while a deploy has locked the stream's row, and a new consumer has to learn of it: see note_incomplete.
  PERFORM pg_advisory_xact_lock_shared("millrace"."key_lock"(0, E'\nretention ' || (j #>> '{on,0,stream}')))
    FROM jsonb_array_elements(p_declarations -> 'jobs') j WHERE j ? 'consumer';
  PERFORM "millrace"."lock_limits"(NULL, true);
  v_replaced := ARRAY(
    SELECT d.id FROM "millrace"."deployments" d CROSS JOIN "millrace"."declared_formats"(d.declarations) AS formats
      WHERE d.state <> 'replaced' AND (d.app = p_app AND (p_app <> '' OR d.declarations -> 'jobs' = '[]' AND formats = '{}')
        OR d.app = '' AND d.declarations -> 'jobs' = '[]' AND formats && v_formats
        OR d.app = '' AND jsonb_path_query_array(d.declarations, '$.jobs[*].name') ?| v_names));
  SELECT jsonb_object_agg(s ->> 'name', s ORDER BY d.applied_at) INTO v_before
    FROM "millrace"."deployments" d CROSS JOIN jsonb_array_elements(d.declarations -> 'streams') s WHERE d.id = ANY (v_replaced);
  UPDATE "millrace"."deployments" d
    SET state = CASE WHEN d.id = ANY (v_replaced) THEN 'replaced' WHEN d.state = 'current' THEN 'displaced' ELSE d.state END,
        alone_since = NULL
    WHERE d.id = ANY (v_replaced) OR d.app = p_app AND (d.state = 'current' OR d.alone_since IS NOT NULL);
  UPDATE "millrace"."deployments" d SET state = 'current', applied_at = clock_timestamp() WHERE d.hash = p_hash
    RETURNING d.id INTO v_id;
  IF NOT FOUND THEN
    INSERT INTO "millrace"."deployments" (app, hash, versions, declarations, state)
      VALUES (p_app, p_hash, '{}', p_declarations, 'current') RETURNING id INTO v_id;
  END IF;

  FOR v_job IN
    SELECT j AS declaration, r.* FROM jsonb_array_elements(p_declarations -> 'jobs') j
      JOIN "millrace"."renamed_jobs"(p_declarations) r ON r.o_name = j ->> 'name' ORDER BY r.o_name
  LOOP
    PERFORM "millrace"."take_over_triggers"(v_job.declaration, v_job.o_others);
    p_cron_times := p_cron_times
      || jsonb_strip_nulls(jsonb_build_object(v_job.o_name, "millrace"."take_over_cron"(v_job.declaration, v_job.o_others)));
  END LOOP;
  -- other earlier events go by the earlier declarations
  PERFORM "millrace"."route_to_triggers"();

  -- first, because their streams only get a retention if they have none
  PERFORM "millrace"."put_source"(s::json, NULL) FROM jsonb_array_elements(p_declarations -> 'sources') s;
  FOR v_item IN SELECT jsonb_array_elements(p_declarations -> 'streams') LOOP
    PERFORM "millrace"."declare_stream"(v_item, v_before -> (v_item ->> 'name'));
  END LOOP;
  FOR v_item IN SELECT jsonb_array_elements(p_declarations -> 'jobs') LOOP
    PERFORM "millrace"."declare_job"(v_id, v_item, (p_cron_times ->> (v_item ->> 'name'))::timestamptz, p_since);
  END LOOP;
  PERFORM "millrace"."retire_jobs"();
  PERFORM "millrace"."declare_limits"();
  RETURN v_id;
END
$$;
