-- Decides whether the declarations of a deployment apply, and stores them. src/work/jobs/declare-app.ts describes the request
-- and the result. Declarations that the database has never seen are newer than all others, and so are known ones with a
-- version that it has never seen. If nothing has changed, it takes no lock and writes nothing.
--
-- A deployment that may not be live changes nothing (J5). It only notes since when it has run, as a row of
-- `deployment_timers` that ends 15 minutes later. If it turns out to be live, its new jobs get the events since then.
CREATE OR REPLACE FUNCTION "millrace"."declare_app"(p_request jsonb) RETURNS jsonb
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  v_ask record;
  v_row record;
  v_taken text;
  v_is_new boolean;
  v_is_back boolean;
  v_names jsonb;
  v_formats text[];
  v_note text;
  v_wait interval;
  v_before jsonb;
  v_effects jsonb;
BEGIN
  SELECT * INTO v_ask FROM jsonb_to_record(p_request) AS r (
    environment text, app text, hash text, version text, url text, mode text, declarations jsonb, "cronTimes" jsonb,
    since timestamptz, "isPassive" boolean, "usedForMs" double precision, "waitMs" double precision);
  IF (SELECT NOT "millrace"."belongs_to_environment"(i.environment, i.database_identity, v_ask.environment)
      FROM "millrace"."installation" i) THEN
    RETURN jsonb_build_object('outcome', 'foreign');
  END IF;

  v_note := 'unproven ' || v_ask.hash || v_ask.version;
  v_wait := coalesce(v_ask."waitMs", 600000) * interval '1 millisecond';

  FOR v_round IN 1..2 LOOP
    SELECT d.id, d.state, d.versions, d.url, d.alone_since INTO v_row FROM "millrace"."deployments" d WHERE d.hash = v_ask.hash;
    v_is_new := NOT FOUND OR (v_ask.version <> ALL (v_row.versions)
      AND (v_ask.version <> '' OR v_row.versions = '{dev-or-preview}'));
    -- after a rollback to a deploy with the same declarations
    v_is_back := v_ask.mode = 'contest' AND v_row.state = 'current' AND v_ask.version NOT IN ('', v_row.versions[1]);
    EXIT WHEN v_round = 2;
    IF v_ask.mode = 'ask' AND (v_is_new OR v_row.state <> 'current' OR v_ask.version NOT IN ('', v_row.versions[1])) THEN
      INSERT INTO "millrace"."deployment_timers" (owner, at)
        SELECT v_note, clock_timestamp() + interval '15 minutes' - least(v_ask."usedForMs", 60000) * interval '1 millisecond'
          WHERE NOT EXISTS (SELECT FROM "millrace"."deployment_timers" t WHERE t.owner = v_note AND t.at > clock_timestamp())
        ON CONFLICT DO NOTHING;
      RETURN jsonb_build_object('outcome', 'unproven');
    END IF;
    IF NOT v_is_new AND NOT v_is_back AND (
        v_row.state = 'current' AND (v_ask.url IS NULL OR v_ask.url = v_row.url OR v_ask.mode = 'ask')
        OR v_row.state = 'replaced' AND (v_ask.mode = 'sync' OR v_ask.mode = 'contest' AND v_row.alone_since > clock_timestamp() - v_wait)
    ) THEN
      RETURN jsonb_build_object('outcome', v_row.state, 'id', v_row.id);
    END IF;
    LOCK TABLE "millrace"."deployments" IN SHARE ROW EXCLUSIVE MODE;
  END LOOP;

  IF v_row.state IS DISTINCT FROM 'current' AND (v_is_new OR v_ask.mode = 'force'
      OR v_ask.mode = 'contest' AND v_row.alone_since <= clock_timestamp() - v_wait) THEN
    IF v_ask.declarations IS NULL THEN
      RETURN jsonb_build_object('outcome', 'wanted', 'now', floor(extract(epoch FROM clock_timestamp()) * 1000));
    END IF;
    -- A bundler may give a function only the modules that it imports. That doesn't end the other jobs or formats of its deploy.
    -- Without a version, it could be a deploy that removes them. Then a process that runs jobs will say so.
    v_names := jsonb_path_query_array(v_ask.declarations, '$.jobs[*].name');
    v_formats := "millrace"."declared_formats"(v_ask.declarations);
    IF (v_ask.version <> '' OR v_ask."isPassive" AND (v_names <> '[]' OR v_formats <> '{}')) AND v_ask.mode <> 'force' AND EXISTS (
      SELECT FROM "millrace"."deployments" d CROSS JOIN jsonb_path_query_array(d.declarations, '$.jobs[*].name') AS names
        CROSS JOIN "millrace"."declared_formats"(d.declarations) AS formats
        WHERE d.app = v_ask.app AND d.state = 'current' AND d.versions[1] = v_ask.version AND names @> v_names
          AND (names <> v_names OR formats @> v_formats AND formats <> v_formats)
    ) THEN
      RETURN jsonb_build_object('outcome', 'partial');
    END IF;
    -- The platform gives the app's deploys an id, so this is a script that runs somewhere else.
    IF v_ask."isPassive" AND EXISTS (
      SELECT FROM "millrace"."deployments" d
        WHERE d.app = v_ask.app AND d.state = 'current' AND d.versions[1] NOT IN ('', 'dev-or-preview') AND (d.app <> ''
          OR jsonb_path_query_array(d.declarations, '$.jobs[*].name') ?| (SELECT "millrace"."all_job_names"(v_ask.declarations))
          OR d.declarations -> 'jobs' = '[]' AND "millrace"."declared_formats"(d.declarations) && v_formats)
    ) THEN
      RETURN jsonb_build_object('outcome', 'partial', 'lacksId', true);
    END IF;
    SELECT s.name INTO v_taken FROM "millrace"."schedules" s
      WHERE v_ask."cronTimes" ? s.name AND (s.target_kind, s.target) <> ('queue', s.name);
    IF FOUND THEN
      RETURN jsonb_build_object('outcome', 'taken', 'schedule', v_taken);
    END IF;
    v_before := "millrace"."before_deploy"(v_ask.declarations);
    v_row.id := "millrace"."apply_declarations"(v_ask.app, v_ask.hash, v_ask.declarations, v_ask."cronTimes", least(v_ask.since, (
      SELECT min(t.at) - interval '15 minutes' FROM "millrace"."deployment_timers" t
        WHERE t.owner = v_note AND t.at > clock_timestamp())));
    v_effects := "millrace"."deploy_effects"(v_ask.declarations, v_before);
    v_row.state := 'applied';
  ELSIF v_row.state = 'displaced' THEN
    PERFORM "millrace"."note_deployment"(v_ask.hash);
    v_row.state := 'applied';
  END IF;

  v_is_back := v_is_back OR v_ask.mode = 'contest' AND v_row.state = 'applied' AND v_ask.version <> '';
  DELETE FROM "millrace"."deployment_timers" t WHERE t.owner = v_note;
  UPDATE "millrace"."deployments" d
    SET versions = CASE WHEN v_is_new OR v_is_back THEN v_ask.version || array_remove(d.versions[:999], v_ask.version) ELSE d.versions END,
        url = CASE WHEN v_is_new OR v_is_back OR v_ask.version IN ('', d.versions[1]) THEN coalesce(v_ask.url, d.url) ELSE d.url END,
        alone_since = CASE WHEN d.state = 'replaced' AND v_ask.mode = 'contest' THEN coalesce(d.alone_since, clock_timestamp()) END
    WHERE d.id = v_row.id;
  -- for schedules, forwarders, and the processes of other deployments, which answer with note_deployment
  PERFORM pg_notify(btrim('"millrace"', '"') || '.wake', 't');
  RETURN jsonb_build_object('outcome', v_row.state, 'id', v_row.id, 'effects', v_effects);
END
$$;
