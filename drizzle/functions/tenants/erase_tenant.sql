-- One step of erasing a tenant. It deletes at most p_rows of each kind, so that it doesn't hold locks for long.
-- Call it until it returns that all is done. You can stop and repeat this at any time. It only finishes when all
-- transactions have ended that published before the erasure started; o_idle means that there is nothing else left
-- to do.
--
-- It runs with its owner's privileges, like append, because events can only be deleted by such functions.
--
-- Steps take turns on the tenant's row. It deletes deliveries before it locks their webhooks: see docs/contributing/locks.md.
CREATE OR REPLACE FUNCTION "millrace"."erase_tenant"(
  p_tenant text,
  p_rows integer,
  OUT o_events bigint,
  OUT o_webhooks bigint,
  OUT o_done boolean,
  OUT o_idle boolean
)
LANGUAGE plpgsql VOLATILE SECURITY DEFINER SET search_path = pg_catalog, pg_temp
PLANNER (no_jit) SET enable_seqscan = off SET plan_cache_mode = force_custom_plan AS $$
DECLARE
  v_through bigint;
  v_notices bigint;
  v_own integer;
  v_audit integer;
  v_horizon bigint;
  v_undecided boolean;
  v_rows bigint;
  v_more boolean := false;
  v_page record;
  v_failed tid[];
  v_ids text[];
  v_is_quoted boolean;
BEGIN
  PERFORM "millrace"."assert_caller"('"millrace"."erase_tenant"');
  o_events := 0;
  o_webhooks := 0;
  o_done := false;
  o_idle := false;
  SELECT t.erase_through, t.notices_through INTO v_through, v_notices
    FROM "millrace"."tenants" t WHERE t.name = p_tenant AND t.erasing_since IS NOT NULL FOR UPDATE;
  IF NOT FOUND THEN
    o_done := true;
    RETURN;
  END IF;
  -- before the queries below, so that they see everything that is committed by now
  v_undecided := "millrace"."is_undecided"(v_through);

  -- its webhooks, but first their failed deliveries, because there can be many
  v_ids := ARRAY(SELECT w.o_id FROM "millrace"."webhooks_of_tenants"(ARRAY[p_tenant]) w);
  DELETE FROM "millrace"."deliveries" d USING (
      SELECT o.webhook_id, o."offset" FROM "millrace"."deliveries" o WHERE o.webhook_id = ANY (v_ids) LIMIT p_rows) old
    WHERE d.webhook_id = old.webhook_id AND d."offset" = old."offset";
  GET DIAGNOSTICS v_rows = ROW_COUNT;
  v_more := v_rows >= p_rows;
  DELETE FROM "millrace"."saved_deliveries" s USING (
      SELECT o.webhook_id, o."offset" FROM "millrace"."saved_deliveries" o WHERE o.webhook_id = ANY (v_ids) LIMIT p_rows) old
    WHERE s.webhook_id = old.webhook_id AND s."offset" = old."offset";
  GET DIAGNOSTICS v_rows = ROW_COUNT;
  v_more := v_more OR v_rows >= p_rows;
  DELETE FROM "millrace"."attempts" a WHERE a.id IN (
    SELECT o.id FROM "millrace"."attempts" o WHERE o.webhook_id = ANY (v_ids) LIMIT p_rows);
  GET DIAGNOSTICS v_rows = ROW_COUNT;
  v_more := v_more OR v_rows >= p_rows;
  DELETE FROM "millrace"."successes" s USING (
      SELECT o.webhook_id, o.id FROM "millrace"."successes" o WHERE o.webhook_id = ANY (v_ids) LIMIT p_rows) old
    WHERE s.webhook_id = old.webhook_id AND s.id = old.id;
  GET DIAGNOSTICS v_rows = ROW_COUNT;
  v_more := v_more OR v_rows >= p_rows;
  DELETE FROM "millrace"."delivery_receipts" r WHERE r.ctid = ANY (ARRAY(
    SELECT o.ctid FROM "millrace"."delivery_receipts" o WHERE o.webhook_id = ANY (v_ids)
      ORDER BY o.webhook_id, o.bin, o.id LIMIT p_rows FOR UPDATE));
  GET DIAGNOSTICS v_rows = ROW_COUNT;
  v_more := v_more OR v_rows >= p_rows;
  -- also the requests with its events to webhooks for all customers
  DELETE FROM "millrace"."sent_requests" r WHERE r.ctid = ANY (ARRAY(
    SELECT o.ctid FROM "millrace"."sent_requests" o WHERE o.webhook_id = ANY (v_ids)
    UNION ALL SELECT o.ctid FROM "millrace"."sent_requests" o WHERE o.tenant = p_tenant LIMIT p_rows));
  GET DIAGNOSTICS v_rows = ROW_COUNT;
  v_more := v_more OR v_rows >= p_rows;
  DELETE FROM "millrace"."skipped_events" k USING (
      SELECT o.webhook_id, o."offset" FROM "millrace"."skipped_events" o WHERE o.webhook_id = ANY (v_ids) LIMIT p_rows) old
    WHERE k.webhook_id = old.webhook_id AND k."offset" = old."offset";
  GET DIAGNOSTICS v_rows = ROW_COUNT;
  v_more := v_more OR v_rows >= p_rows;
  IF NOT v_more THEN
    DELETE FROM "millrace"."webhooks" w WHERE w.id = ANY (v_ids[:p_rows]);
    GET DIAGNOSTICS o_webhooks = ROW_COUNT;
    v_more := o_webhooks >= p_rows;
  END IF;

  v_more := "millrace"."erase_runs"(p_tenant, p_rows) OR v_more;
  DELETE FROM "millrace"."offsets" o WHERE o.tenant = p_tenant;
  DELETE FROM "millrace"."publish_keys" k USING (
      SELECT o.stream_id, o.key FROM "millrace"."publish_keys" o
        WHERE o.tenant = p_tenant AND o.offsets[1] <= v_through LIMIT p_rows) old
    WHERE k.stream_id = old.stream_id AND k.key = old.key;
  GET DIAGNOSTICS v_rows = ROW_COUNT;
  v_more := v_more OR v_rows >= p_rows;
  DELETE FROM "millrace"."receipts" r WHERE r.id = ANY (ARRAY(
    SELECT o.id FROM "millrace"."receipts" o WHERE o.tenant = p_tenant LIMIT p_rows));
  GET DIAGNOSTICS v_rows = ROW_COUNT;
  v_more := v_more OR v_rows >= p_rows;

  -- Events that Millrace has published about the tenant's webhooks, and about deliveries of its events to other
  -- webhooks. They can only be found while the tenant's events exist, or their rows in `failed_events`.
  SELECT s.id INTO v_own FROM "millrace"."streams" s WHERE s.name = 'millrace.webhooks';
  SELECT h.o_horizon, h.o_horizon < h.o_last OR v_undecided INTO v_horizon, v_undecided FROM "millrace"."horizon"(v_own) h;
  -- The second kind has no index. Once `failed_events` is complete, it shows whether there can be any.
  v_is_quoted := EXISTS (SELECT FROM "millrace"."failed_events" f WHERE f.tenant = p_tenant)
    OR EXISTS (SELECT FROM "millrace"."scans" s WHERE s.name = 'old notices' AND s.due_at <> 'infinity');
  SELECT max(n."offset") AS "offset", count(*) AS rows, array_agg(n."offset") FILTER (
      WHERE n.tenant = p_tenant OR (n.type = 'webhook.exhausted' AND (
        SELECT p_tenant = coalesce(
            (SELECT e.tenant FROM "millrace"."events" e WHERE e.stream_id = s.id AND e."offset" = (n.data ->> 'offset')::bigint),
            (SELECT f.tenant FROM "millrace"."failed_events" f WHERE f.stream_id = s.id AND f."offset" = (n.data ->> 'offset')::bigint LIMIT 1))
          FROM "millrace"."streams" s WHERE s.name = n.data ->> 'stream'))
    ) AS offsets INTO v_page
    FROM (
      (SELECT e."offset", e.type, e.data, e.tenant FROM "millrace"."events" e
        WHERE v_is_quoted AND e.stream_id = v_own AND e."offset" > v_notices AND e."offset" <= v_horizon
        ORDER BY e."offset" LIMIT p_rows)
      UNION ALL
      -- without statistics, a range of offsets would make the primary key look better than the index of tenants
      (SELECT e."offset", e.type, e.data, e.tenant FROM "millrace"."events" e
        WHERE NOT v_is_quoted AND e.tenant = p_tenant AND e.stream_id = v_own AND e."offset" + 0 BETWEEN v_notices + 1 AND v_horizon
        ORDER BY e."offset" LIMIT p_rows)) n;
  PERFORM "millrace"."forget_deliveries"(v_own, v_page.offsets) WHERE v_page.offsets IS NOT NULL;
  -- the runs that these events have started, and those that they have called, become the tenant's, for the next step
  IF v_page.offsets IS NOT NULL THEN
    INSERT INTO "millrace"."runs" AS r (id, queue_id, tenant)
      SELECT u.id, u.queue_id, p_tenant FROM (
        SELECT t.id, coalesce((SELECT o.queue_id FROM "millrace"."runs" o WHERE o.id = t.id),
            (SELECT m.queue_id FROM "millrace"."messages" m WHERE m.id = t.id)) AS queue_id
          FROM unnest(("millrace"."run_tree"(ARRAY(
            SELECT e.run_id FROM "millrace"."run_events" e WHERE e.stream_id = v_own AND e."offset" = ANY (v_page.offsets)), true)).o_ids) AS t (id)) u
        WHERE u.queue_id IS NOT NULL ORDER BY u.id
      ON CONFLICT (id) DO UPDATE SET tenant = p_tenant WHERE r.tenant IS NULL;
    v_more := v_more OR FOUND;
  END IF;
  DELETE FROM "millrace"."events" e WHERE e.stream_id = v_own AND e."offset" = ANY (v_page.offsets);
  UPDATE "millrace"."tenants" t SET notices_through = v_page."offset"
    WHERE t.name = p_tenant AND v_page.rows > 0;
  IF v_page.rows >= p_rows THEN
    RETURN;
  END IF;

  -- Its webhooks could be changed until they were deleted, so their history goes on after v_through. It isn't counted.
  SELECT s.id INTO v_audit FROM "millrace"."streams" s WHERE s.name = 'millrace.audit';
  DELETE FROM "millrace"."webhook_changes" c WHERE c."offset" = ANY (ARRAY(
    SELECT o."offset" FROM "millrace"."webhook_changes" o WHERE o.tenant = p_tenant LIMIT p_rows));
  GET DIAGNOSTICS v_rows = ROW_COUNT;
  v_more := v_more OR v_rows >= p_rows;
  v_failed := ARRAY(
    SELECT f.ctid FROM "millrace"."failed_events" f WHERE f.tenant = p_tenant AND f."offset" <= v_through LIMIT p_rows FOR UPDATE);
  FOR v_page IN
    SELECT p.stream_id, array_agg(p."offset") AS offsets FROM (
      (SELECT e.stream_id, e."offset" FROM "millrace"."events" e
        WHERE e.tenant = p_tenant AND e."offset" <= v_through ORDER BY e.stream_id, e."offset" LIMIT p_rows)
      UNION (SELECT e.stream_id, e."offset" FROM "millrace"."events" e
        WHERE e.tenant = ANY (ARRAY[p_tenant]) AND e.stream_id = v_audit ORDER BY e.tenant, e."offset" LIMIT p_rows)
      UNION SELECT f.stream_id, f."offset" FROM "millrace"."failed_events" f WHERE f.ctid = ANY (v_failed)) p
      GROUP BY p.stream_id
  LOOP
    IF "millrace"."forget_deliveries"(v_page.stream_id, v_page.offsets) THEN
      INSERT INTO "millrace"."erased_events" (stream_id, "offset", due_at)
        SELECT v_page.stream_id, o, clock_timestamp() + interval '2 minutes' FROM unnest(v_page.offsets) AS o
        ON CONFLICT DO NOTHING;
    END IF;
    DELETE FROM "millrace"."events" e
      WHERE e.stream_id = v_page.stream_id AND e."offset" = ANY (v_page.offsets);
    GET DIAGNOSTICS v_rows = ROW_COUNT;
    IF v_page.stream_id = v_audit THEN
      v_more := v_more OR v_rows >= p_rows;
    ELSE
      o_events := o_events + v_rows;
    END IF;
  END LOOP;
  DELETE FROM "millrace"."failed_events" f WHERE f.ctid = ANY (v_failed);
  v_more := v_more OR EXISTS (SELECT FROM "millrace"."failed_events" f WHERE f.tenant = p_tenant AND f."offset" <= v_through)
    OR EXISTS (SELECT FROM "millrace"."events" e WHERE e.tenant = p_tenant AND e."offset" <= v_through);
  -- Last, and without waiting: retention and trims lock events before these rows, and may have added some.
  DELETE FROM "millrace"."reader_states" r WHERE r.ctid = ANY (ARRAY(
    SELECT o.ctid FROM "millrace"."reader_states" o WHERE o.tenant = p_tenant AND o.tenant <> '' FOR UPDATE SKIP LOCKED));
  v_undecided := v_undecided OR EXISTS (SELECT FROM "millrace"."reader_states" r WHERE r.tenant = p_tenant AND r.tenant <> '');
  v_undecided := NOT "millrace"."unblock_consumers"() OR v_undecided;

  IF v_more OR o_events >= p_rows THEN
    RETURN;
  END IF;
  o_idle := v_undecided;
  IF NOT v_undecided THEN
    DELETE FROM "millrace"."tenants" t WHERE t.name = p_tenant;
    o_done := true;
  END IF;
END
$$;

REVOKE ALL ON FUNCTION "millrace"."erase_tenant"(text, integer) FROM PUBLIC;
