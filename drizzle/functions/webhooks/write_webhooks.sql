-- Writes the state of webhooks locked by hold_webhooks: their offset, whether they work, and whether the lease is
-- kept. The flush of a healthy webhook usually takes the shortcut release_webhooks instead.
--
-- For each of p_ids, the parallel arrays say whether to release or renew its lease, and whether any attempt has succeeded. write_outcomes
-- explains p_flags. In p_exhausted, an event has failed its last attempt. p_disable has the reasons for webhooks to disable, by id,
-- and p_settled what is done beyond the offset.
--
-- During a pause, keep_pause replaces the `due_at` that is set here.
--
-- A webhook is also disabled when an event fails its last attempt, and all attempts have failed for disable_after_ms.
--
-- After a change, the next worker has to look at all events after the offset again, because it may want some that this
-- one has skipped. So the offset stays. The lease is only released if the caller knows about the change, because only
-- then does p_settled list what must not be sent again.
--
-- So `settled` has three cases. It stays if there was a change that the caller doesn't know of. It is saved if the caller knows of
-- one, or if it reaches beyond the new offset: the last of `done` is the highest. Otherwise the offset covers it, and it is cleared.
--
-- o_news has, as JSON, the state of webhooks for which it is news to the caller: those that are no longer active
-- (or whose tenant is suspended, which counts as paused), have a retry, or have another version than in p_versions.
-- o_kept has the webhooks that were to be released, but weren't because of such a change. The other results are the
-- operational events: a webhook works again, or was disabled.
CREATE OR REPLACE FUNCTION "millrace"."write_webhooks"(
  p_held_ids text[],
  p_not_healthy text[],
  p_states text[],
  p_failing_since timestamptz[],
  p_disable_after timestamptz[],
  p_ids text[],
  p_offsets bigint[],
  p_releases boolean[],
  p_renews boolean[],
  p_succeeded boolean[],
  p_versions bigint[],
  p_flags jsonb,
  p_exhausted text[],
  p_disable json,
  p_settled json,
  p_lease_ms integer,
  OUT o_news text,
  OUT o_kept text[],
  OUT o_types text[],
  OUT o_keys text[],
  OUT o_data text[]
)
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
PLANNER (cached_plan, index_scans, index_order, hash_joins) AS $$
DECLARE
  v_lease CONSTANT interval := p_lease_ms * interval '1 millisecond';
  v_now CONSTANT timestamptz := clock_timestamp();
BEGIN
  IF p_held_ids IS NULL THEN
    o_news := '[]';
    RETURN;
  END IF;
  WITH lane AS MATERIALIZED (
    SELECT l.*, (p_flags -> l.id ? 'saturated') IS TRUE AS saturated, (p_flags -> l.id ? 'failed') IS TRUE AS failed,
        p_flags -> l.id ? 'troubled' AS troubled, (p_flags -> l.id ? 'changed') IS TRUE AS changed, p_flags -> l.id ? 'isInOutage' AS is_in_outage,
        p_disable ->> l.id AS disable, coalesce(h.state, 'active') AS was, h.failing_since AS failed_since,
        p_disable ->> l.id IS NOT NULL OR (l.id = ANY (p_exhausted) AND NOT l.succeeded
          AND h.disable_after - "millrace"."disable_after_lead"() + (
          SELECT w.disable_after_ms * interval '1 millisecond' FROM "millrace"."webhooks" w WHERE w.id = l.id
        ) < clock_timestamp()) AS over
      FROM unnest(p_ids, p_offsets, p_releases, p_renews, p_succeeded, p_versions) AS l (id, "offset", release, renew, succeeded, version)
      LEFT JOIN unnest(p_not_healthy, p_states, p_failing_since, p_disable_after)
        AS h (id, state, failing_since, disable_after) ON h.id = l.id
  ), flushed AS (
    UPDATE "millrace"."webhooks" w SET
        "offset" = CASE WHEN w.lease_version = l.version THEN greatest(w."offset", l."offset") ELSE w."offset" END,
        -- the change may have made room
        saturated = l.saturated AND w.lease_version = l.version,
        -- during a pause, a new event can bring no try forward
        seen_through = CASE WHEN l.saturated AND (w.slowed_until > v_now) IS NOT TRUE THEN w.seen_through END,
        is_in_outage = CASE WHEN l.failed THEN l.is_in_outage ELSE w.is_in_outage END,
        settled = CASE
          WHEN w.lease_version <> l.version AND NOT l.changed THEN w.settled
          WHEN w.lease_version <> l.version OR greatest((coalesce(p_settled -> l.id, w.settled) ->> 'to')::bigint,
            (coalesce(p_settled -> l.id, w.settled) -> 'done' ->> -1)::bigint) > l."offset"
          THEN coalesce(p_settled -> l.id, w.settled) END,
        lease_token = CASE WHEN l.release AND (l.changed OR w.lease_version = l.version) THEN NULL
          ELSE w.lease_token END,
        -- Keeping the old end saves index updates. An end that is near is always replaced: a claim that saw it pass
        -- has older data than what is written here, and must find the row changed.
        lease_until = CASE WHEN l.release AND (l.changed OR w.lease_version = l.version) THEN NULL
          WHEN l.renew OR w.lease_until < clock_timestamp() + v_lease / 2
          -- a flush that arrives late must not shorten a lease that has grown since
          THEN greatest(clock_timestamp() + v_lease, w.lease_until + interval '1 microsecond')
          ELSE w.lease_until END,
        -- a webhook without a retry only gets one when rows are written
        due_at = CASE WHEN w.due_at IS NOT NULL OR l.troubled THEN (
          SELECT d.due_at FROM "millrace"."deliveries" d
            WHERE d.webhook_id = w.id AND d.state = 'retrying' ORDER BY d.due_at LIMIT 1) END,
        failing_since = CASE
          WHEN l.succeeded AND NOT l.failed THEN NULL
          WHEN l.succeeded THEN clock_timestamp()
          WHEN l.failed THEN coalesce(w.failing_since, clock_timestamp())
          ELSE w.failing_since END,
        disable_after = CASE
          -- once it is enabled again, its time starts anew
          WHEN l.over OR (l.succeeded AND NOT l.failed) THEN NULL
          WHEN l.succeeded THEN clock_timestamp() + "millrace"."disable_after_lead"()
          WHEN l.failed THEN coalesce(w.disable_after, clock_timestamp() + "millrace"."disable_after_lead"())
          ELSE w.disable_after END,
        state = CASE WHEN w.state = 'active' AND l.over THEN 'disabled' ELSE w.state END,
        state_reason = CASE WHEN w.state <> 'active' THEN w.state_reason ELSE coalesce(l.disable,
          CASE WHEN l.over THEN (
            SELECT format('every attempt has failed for %s %s%s', w.disable_after_ms / u.ms, u.name,
                CASE WHEN w.disable_after_ms > u.ms THEN 's' END)
              FROM (VALUES (86400000, 'day'), (3600000, 'hour'), (60000, 'minute'), (1000, 'second'), (1, 'millisecond')) AS u (ms, name)
              WHERE w.disable_after_ms % u.ms = 0 ORDER BY u.ms DESC LIMIT 1) END, w.state_reason) END,
        updated_at = CASE WHEN w.state = 'active' AND l.over THEN clock_timestamp() ELSE w.updated_at END
      FROM lane l
      WHERE w.id = ANY (p_held_ids) AND w.id = l.id
      RETURNING w.id, w.stream_id, w.state, "millrace"."is_active"(w), w.state_reason, w.due_at, w.lease_version, l.version,
        l.release AND w.lease_token IS NOT NULL AS kept, l.failed_since, w.is_reported,
        CASE WHEN l.was = 'active' AND w.state = 'disabled' THEN 'webhook.disabled'
          WHEN l.failed_since IS NOT NULL AND l.succeeded AND NOT l.failed AND NOT l.over
          THEN 'webhook.recovered' END AS news
  ), told AS (
    -- for webhooks on the operational stream itself, only report that they were disabled, which happens once
    SELECT f.id, f.news, CASE f.news
        WHEN 'webhook.disabled' THEN json_build_object('webhookId', f.id, 'stream', s.name, 'reason', f.state_reason)
        ELSE json_build_object('webhookId', f.id, 'stream', s.name, 'failingSince',
          to_char(f.failed_since AT TIME ZONE 'UTC', 'YYYY-MM-DD"T"HH24:MI:SS.MS"Z"'), 'wasReported', f.is_reported IS NOT NULL) END AS data
      FROM flushed f JOIN "millrace"."streams" s ON s.id = f.stream_id
      WHERE f.news = 'webhook.disabled' OR (f.news IS NOT NULL AND s.name <> 'millrace.webhooks')
  )
  SELECT
      (SELECT coalesce(json_agg(json_build_object('webhookId', f.id, 'state',
        CASE WHEN NOT f.is_active AND f.state = 'active' THEN 'paused' ELSE f.state END, 'version', f.lease_version,
        'dueInMs', ceil(extract(epoch FROM f.due_at - clock_timestamp()) * 1000))), '[]')
        FROM flushed f
        WHERE NOT f.is_active OR f.due_at IS NOT NULL OR f.lease_version <> f.version)::text,
      (SELECT array_agg(f.id) FROM flushed f WHERE f.kept),
      (SELECT array_agg(t.news) FROM told t),
      (SELECT array_agg(t.id) FROM told t),
      (SELECT array_agg(t.data::text) FROM told t)
    INTO o_news, o_kept, o_types, o_keys, o_data;
END
$$;
