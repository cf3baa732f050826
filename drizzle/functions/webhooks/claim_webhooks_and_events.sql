-- The full claim: leases webhooks that have work and that nobody else holds, and returns everything needed to deliver to them.
-- docs/contributing/delivery.md follows one claim through the seven phases.
--
-- It looks at the webhooks of p_stream_ids (of all streams if p_all), at the changed webhooks in p_ids, and always at due
-- retries and at what dead workers left. p_routed has the caller's position in each of p_stream_ids: only tenants with later events
-- are checked. Without a position (null or negative), it goes on from `routed_streams.through`, and reads the backlog for all
-- earlier work. So does every claim for all streams. o_routed has the streams and positions for the next call.
--
-- p_tenant_limit is the room for tenants' webhooks, where each counts 3, or 4 if it has several events. p_limit is the maximum
-- number of all others. New events get half of the room if they need it, and retries and the backlog get the rest.
--
-- It leaves out webhooks with a format that p_format_keys doesn't list (W11), and says nothing about them: see known_formats.
-- With p_has_grace, its leases have a grace period: see grant_grace.
--
-- The other results:
-- - o_pages: up to p_page_events events for each tenant's webhook, as tenant_pages returns them. That includes those that
--   the caller holds already, if p_positions has the offset up to which they have read.
-- - o_unreadable: some webhooks that have work, but a secret that none of p_key_ids can decrypt
-- - o_busy: tenants' webhooks that another claim holds, with the offset of their last new event
-- - o_elsewhere: more webhooks that others hold or are changing, without their events
-- - o_more: there is more to hand out right away, by a claim for all streams
-- - o_held: there are events above the horizon, or a webhook with work was locked. That transaction may never wake anybody,
--   so look at the same streams again soon, and at those of p_ids that are in o_elsewhere.
-- - o_active: how many active webhooks without a tenant each of p_stream_ids has. 0 is only listed for a stream that has
--   no webhook at all, in any state. A claim for all streams lists none.
CREATE OR REPLACE FUNCTION "millrace"."claim_webhooks_and_events"(
  p_all boolean,
  p_stream_ids integer[],
  p_routed bigint[],
  p_ids text[],
  p_token uuid,
  p_lease_ms integer,
  p_has_grace boolean,
  p_limit integer,
  p_tenant_limit integer,
  p_environment text,
  p_key_ids text[],
  p_format_keys text[],
  p_page_events integer,
  p_page_bytes integer,
  p_positions jsonb,
  OUT o_webhooks text,
  OUT o_pages text,
  OUT o_unreadable text,
  OUT o_busy text,
  OUT o_elsewhere text,
  OUT o_routed text,
  OUT o_more boolean,
  OUT o_held boolean,
  OUT o_active text,
  OUT o_next_due_in_ms bigint,
  OUT o_installation_id text,
  OUT o_environment text,
  OUT o_ours boolean
)
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
PLANNER (cached_plan, index_scans, index_order, nested_loops) AS $$
DECLARE
  v_check_after CONSTANT interval := interval '36 hours';
  -- how many offsets the backlog stays behind a position, and how many it moves at a time
  v_lag CONSTANT bigint := 2048;
  -- If more webhooks have new events, each claim would sort them all.
  v_crowd CONSTANT integer := 1024;
  v_formats text[] := "millrace"."known_formats"(p_format_keys);
  -- in a claim for all streams, those to survey; and those whose new events go through the backlog instead
  v_asked integer[];
  v_crowded integer[];
  -- claims of which a lease may have ended, and their locked webhooks that still have a grace period to come
  v_ended uuid[];
  v_spared text[];
  v_has_retries boolean;
  v_unrouted record;
  v_survey record;
  v_routed record;
  v_filled record;
  v_waiting record;
  v_chosen record;
  -- the webhooks that may have work, beside those of the survey and p_ids
  v_wanted text[];
  -- how many tenants' webhooks have new events, and the room that is kept for them
  v_new_tenants integer := 0;
  v_reserve integer;
  -- how far routing has read in each stream, and whether it has stopped before a horizon
  v_reached bigint[];
  v_routes_more boolean;
  v_reads_backlog boolean;
  v_waited text[];
  v_stale text[];
  v_other_horizons jsonb;
  v_elsewhere text[];
  v_unreadable text[];
  -- an open transaction has kept waiting_webhooks from some work
  v_missed boolean;
  v_lease_until timestamptz;
  v_positions json[];
  v_trails boolean;
  v_is_check_due boolean;
  v_reviewed boolean;
BEGIN
  -- 1. Prepare.
  SELECT i.id::text, i.environment, "millrace"."belongs_to_environment"(i.environment, i.database_identity, p_environment),
      (SELECT true FROM "millrace"."webhooks" d
        WHERE "millrace"."format_key"(d.stream_id, d.format) = ANY (v_formats) AND "millrace"."is_due"(d, now()) LIMIT 1)
    INTO o_installation_id, o_environment, o_ours, v_has_retries FROM "millrace"."installation" i;
  o_unreadable := '[]';
  o_busy := '[]';
  o_elsewhere := '[]';
  o_active := '[]';
  IF NOT o_ours THEN
    SELECT '[]', false, false INTO o_routed, o_more, o_held;
    RETURN;
  END IF;
  v_ended := "millrace"."ended_leases"();
  IF v_ended IS NOT NULL THEN
    v_spared := "millrace"."grant_grace"(v_ended);
  END IF;

  -- 2. Survey the streams. Events are only read after this, with snapshots newer than the horizons, so none is missed.
  IF p_all THEN
    -- if Postgres crashes and forgets this call, the next one finds the same work
    SET LOCAL synchronous_commit = off;
    v_unrouted := "millrace"."unrouted_streams"(v_check_after);
    v_asked := v_unrouted.o_ids[:32];
    v_crowded := v_unrouted.o_ids[33:];
    IF v_unrouted.o_unchecked IS NOT NULL THEN
      SELECT * INTO o_more, o_held FROM "millrace"."check_backlog"(v_unrouted.o_unchecked, v_check_after);
    END IF;
  END IF;
  v_survey := "millrace"."survey_streams"(coalesce(v_asked, p_stream_ids), p_all, p_stream_ids, p_routed, p_token, v_formats, v_crowd);

  -- 3. Collect the webhooks that may have work: for new events, retries, the backlog, and what dead workers have left.
  IF v_survey.o_streams IS NOT NULL THEN
    v_routed := "millrace"."route_to_webhooks"(
      v_survey.o_streams, v_survey.o_from, v_survey.o_horizons, (p_tenant_limit + 2) / 3, p_token, v_formats);
    v_wanted := v_routed.o_webhook_ids;
    v_new_tenants := cardinality(v_routed.o_webhook_ids);
    v_elsewhere := v_routed.o_elsewhere;
    v_reached := v_routed.o_through;
    v_routes_more := v_routed.o_more;
  END IF;
  v_reserve := least(4 * v_new_tenants, greatest(p_tenant_limit / 2, 3));
  v_reads_backlog := p_all OR v_survey.o_unknown IS NOT NULL OR v_survey.o_crowded IS NOT NULL;
  IF v_reads_backlog OR v_has_retries THEN
    v_crowded := v_crowded || v_survey.o_crowded;
    IF v_crowded <> '{}' THEN
      SET LOCAL synchronous_commit = off;
      v_filled := "millrace"."refresh_backlog"(v_crowded, v_check_after, '{}');
      o_more := o_more OR v_filled.o_more;
      o_held := o_held OR v_filled.o_held;
    END IF;
    -- Room for one webhook can't be halved, so chance decides. Otherwise, a new event that nobody can take would keep it for ever.
    v_waiting := "millrace"."waiting_webhooks"(v_formats, p_key_ids, v_reads_backlog,
      greatest(p_limit - least(coalesce(cardinality(v_survey.o_shared_ids), 0), (p_limit + 1) / 2), least(p_limit, random()::integer)),
      greatest(p_tenant_limit - v_reserve, least(p_tenant_limit, random()::integer)),
      NULL, NULL, coalesce(jsonb_object(v_survey.o_streams::text[], v_survey.o_horizons::text[]), '{}'));
    v_waited := v_waiting.o_ids;
    v_wanted := v_wanted || v_waited || v_waiting.o_busy;
    v_stale := v_waiting.o_stale;
    v_unreadable := nullif(v_waiting.o_unreadable, '{}');
    v_other_horizons := v_waiting.p_horizons;
    v_missed := v_waiting.o_held;
    -- repeating a claim for some streams would not read the backlog again
    o_more := o_more OR v_waiting.o_more OR (v_missed AND v_reads_backlog AND NOT p_all);
  END IF;
  IF v_ended IS NOT NULL THEN
    v_wanted := v_wanted || "millrace"."abandoned_webhooks"(v_ended);
  END IF;

  -- 4. Choose and lock.
  v_chosen := "millrace"."choose_webhooks"(
    v_survey.o_shared_ids || v_wanted || p_ids, v_waited, v_spared,
    v_survey.o_streams, v_survey.o_from, v_reached, v_survey.o_horizons, v_other_horizons,
    p_limit, p_tenant_limit, v_reserve, v_new_tenants > v_crowd, v_lag,
    p_token, p_key_ids, v_formats, p_positions);
  IF v_missed OR v_chosen.o_missed THEN
    -- A transaction that locks one of these and rolls back wakes nobody. It may lock them for a long time.
    o_held := true;
    v_routes_more := v_routes_more AND (v_chosen.o_ids IS NOT NULL OR v_chosen.p_ends <> v_survey.o_from);
    v_elsewhere := v_elsewhere || ARRAY(SELECT l.id FROM unnest(v_chosen.o_left) AS l (id) WHERE l.id = ANY (p_ids));
  END IF;

  -- 5. Read the first events, and lease.
  IF v_chosen.o_page_starts IS NOT NULL AND p_page_events > 0 THEN
    o_pages := "millrace"."tenant_pages"(v_chosen.o_page_streams, v_chosen.o_page_tenants, v_chosen.o_page_starts,
      array_fill(p_page_events, ARRAY[cardinality(v_chosen.o_page_starts)]), v_chosen.o_page_horizons, p_page_bytes);
  END IF;
  IF v_chosen.o_ids IS NOT NULL THEN
    v_lease_until := clock_timestamp() + p_lease_ms * interval '1 millisecond';
    SET LOCAL synchronous_commit = off;
    PERFORM "millrace"."lease_webhooks"(v_chosen.o_rows, p_token, v_lease_until);
    INSERT INTO "millrace"."webhook_leases" (token, webhook_ids, held, ends_at, stream_id, horizon, graced_ids)
      VALUES (p_token, v_chosen.o_ids, cardinality(v_chosen.o_ids), v_lease_until, v_survey.o_streams[1],
        least(v_survey.o_horizons[1], coalesce(v_chosen.o_heads[cardinality(v_chosen.o_heads)], 0)),
        CASE WHEN p_has_grace THEN '{}'::text[] END);
    o_webhooks := coalesce(
      CASE WHEN cardinality(v_chosen.o_ids) <= 10 THEN "millrace"."describe_few_webhooks"(v_chosen.o_ids, v_chosen.o_offsets, v_chosen.o_heads) END,
      "millrace"."describe_webhooks"(v_chosen.o_ids, v_chosen.o_offsets, v_chosen.o_heads));
  END IF;

  -- 6. Update the backlog.
  IF p_ids <> '{}' THEN
    -- each change has added a row
    v_stale := v_stale || ARRAY(
      SELECT b.webhook_id FROM (SELECT * FROM "millrace"."backlog" b WHERE b.webhook_id = ANY (p_ids) OFFSET 0) b WHERE b.format = ANY (v_formats)
      EXCEPT SELECT unnest(v_chosen.o_left));
  END IF;
  IF v_stale <> '{}' OR v_chosen.o_deferred IS NOT NULL THEN
    SET LOCAL synchronous_commit = off;
    PERFORM "millrace"."move_in_backlog"(v_stale), "millrace"."add_to_backlog"(v_chosen.o_deferred, v_chosen.o_deferred_lines);
    -- It takes a claim for all streams to read these rows. If this is one, repeating it at once would not help a locked webhook.
    o_more := o_more OR v_chosen.o_overflowed OR (v_chosen.o_deferred IS NOT NULL AND NOT p_all);
  END IF;
  FOR n IN 1 .. coalesce(cardinality(v_survey.o_streams), 0) LOOP
    v_positions := v_positions || json_build_array(v_survey.o_streams[n], v_chosen.p_ends[n]);
    v_trails := v_trails OR p_all OR v_chosen.p_ends[n] / v_lag > v_survey.o_from[n] / v_lag;
  END LOOP;
  IF v_trails THEN
    v_is_check_due := "millrace"."trail_positions"(v_survey.o_streams, v_survey.o_from, v_chosen.p_ends, v_survey.o_horizons,
      -- the next poll should find these streams quiet
      ARRAY(SELECT s.id FROM unnest(v_survey.o_unknown) AS s (id) WHERE p_all AND (s.id = ANY (v_chosen.o_unfinished)) IS NOT TRUE),
      v_routes_more AND 6 * v_new_tenants < p_tenant_limit, v_lag, v_check_after);
    -- a claim for all streams does the regular checks
    o_more := o_more OR (v_is_check_due AND NOT p_all);
  END IF;
  IF p_all THEN
    -- streams without tenants' webhooks have no position
    PERFORM "millrace"."advance_backlog"(s.id, ("millrace"."horizon"(s.id)).o_horizon)
      FROM unnest(v_asked) AS s (id) WHERE s.id <> ALL (v_survey.o_streams || v_crowded || v_chosen.o_unfinished);
  END IF;

  -- 7. Report, and say when to claim again.
  o_routed := coalesce(to_json(v_positions), '[]');
  o_more := (o_more OR v_survey.o_more OR v_routes_more) IS TRUE;
  o_held := (o_held OR v_survey.o_held) IS TRUE;
  IF v_chosen.o_busy IS NOT NULL THEN
    o_busy := to_json(v_chosen.o_busy);
  END IF;
  IF v_survey.o_active IS NOT NULL AND NOT p_all THEN
    o_active := to_json(v_survey.o_active);
  END IF;
  IF v_unreadable IS NOT NULL OR v_chosen.o_unreadable IS NOT NULL THEN
    o_unreadable := to_json(ARRAY(SELECT DISTINCT u.id FROM unnest(v_unreadable || v_chosen.o_unreadable) AS u (id) ORDER BY u.id LIMIT 20));
  END IF;
  IF v_elsewhere <> '{}' OR v_chosen.o_elsewhere IS NOT NULL THEN
    o_elsewhere := (SELECT json_agg(DISTINCT e.id) FROM unnest(v_elsewhere || v_chosen.o_elsewhere) AS e (id));
  END IF;
  IF v_ended IS NOT NULL THEN
    v_reviewed := "millrace"."review_leases"(v_ended, v_chosen.o_left);
  END IF;
  -- Look again after a second at webhooks that others were just claiming or changing.
  SELECT least(ceil(extract(epoch FROM least(min(l.ends_at), "millrace"."next_retry_at"(v_formats, now())) - clock_timestamp()) * 1000),
      CASE WHEN v_missed OR v_chosen.o_missed OR NOT v_reviewed THEN 1000 END)
    INTO o_next_due_in_ms FROM "millrace"."webhook_leases" l
    -- The caller claims again if it loses a lease. A look at the end of its own short one would cost most events a statement.
    WHERE l.held > 0 AND l.ends_at > now() AND (l.token <> p_token OR l.graced_ids IS NULL);
END
$$;
