-- Checks the arguments of publish_on_commit, and keeps the event for publish_queued. It refuses now what append would refuse at
-- the commit, but takes none of append's locks, so nobody waits for the caller. The arguments are as publish_text takes them.
--
-- Each row fires the trigger itself, and stays out of queue_change's list. Otherwise it could have that list published while an
-- earlier change of a watched row is still on its way.
CREATE OR REPLACE FUNCTION "millrace"."queue_event"(
  p_stream text,
  p_type text,
  p_data text,
  p_data_type regtype,
  p_data_is_null boolean,
  p_key text,
  p_tenant text,
  p_headers jsonb,
  p_idempotency_key text
) RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
PLANNER (cached_plan, index_scans) AS $$
DECLARE
  v_data text;
  v_headers text;
  v_hash text;
  v_key text;
  v_ignored boolean;
BEGIN
  -- assignments, because PERFORM would start the executor
  v_ignored := "millrace"."assert_caller"('"millrace"."publish_on_commit"') IS NULL;
  -- The trigger can't be enabled for such sessions, because a logical replica would then publish the event again.
  IF current_setting('session_replication_role') = 'replica' THEN
    RAISE EXCEPTION 'publish_on_commit needs a trigger, which session_replication_role = replica turns off'
      USING ERRCODE = '55000', HINT = 'Call publish_event instead.';
  END IF;
  -- the cast checks the syntax
  v_data := "millrace"."storable_json"(CASE WHEN NOT p_data_is_null THEN p_data END, p_data_type)::json;
  v_headers := "millrace"."storable_headers"(p_headers);
  v_ignored := "millrace"."assert_name"('stream', p_stream) IS NULL
    OR "millrace"."assert_labels"(coalesce(p_type, ''), p_key, p_tenant) IS NULL;
  IF v_headers IS NOT NULL THEN
    PERFORM "millrace"."assert_origin"(p_stream, NULL, ARRAY[v_headers]);
  END IF;
  IF p_idempotency_key IS NOT NULL THEN
    v_hash := "millrace"."content_hash"(p_idempotency_key, p_type, p_key, v_data, p_headers, p_tenant);
    -- These reads would make serializable transactions fail each other, even with different keys.
    IF current_setting('transaction_isolation') <> 'serializable' THEN
      -- append explains the line break
      v_key := CASE WHEN strpos(p_idempotency_key, chr(10)) > 0 THEN chr(10) ELSE '' END || p_idempotency_key;
      IF v_hash <> coalesce(
          (SELECT q.content_hash FROM "millrace"."queued_changes" q
            WHERE q.stream = p_stream AND q.idempotency_key = p_idempotency_key AND q.event_tenant IS NOT DISTINCT FROM p_tenant LIMIT 1),
          (SELECT k.content_hash FROM "millrace"."publish_keys" k
            WHERE k.stream_id = (SELECT s.id FROM "millrace"."streams" s WHERE s.name = p_stream)
              AND k.key = CASE WHEN p_tenant IS NULL THEN v_key ELSE "millrace"."tenant_publish_key"(v_key, p_tenant) END
              AND k.expires_at >= clock_timestamp())) THEN
        RAISE EXCEPTION 'the idempotency key was used with other content' USING ERRCODE = 'MR002';
      END IF;
    END IF;
  END IF;
  -- also after SET CONSTRAINTS ALL IMMEDIATE
  SET CONSTRAINTS "millrace"."publish_queued" DEFERRED;
  INSERT INTO "millrace"."queued_changes" (stream, type, key, event_tenant, data, headers, idempotency_key, content_hash)
    VALUES (p_stream, p_type, p_key, p_tenant, v_data, v_headers, p_idempotency_key, v_hash);
END
$$;
