-- Compatible with processes that know 0000_baseline.
CREATE TABLE "millrace"."receipts" (
	"id" text PRIMARY KEY NOT NULL,
	"result" text NOT NULL,
	"sealed" text NOT NULL,
	"tenant" text,
	"moves" boolean NOT NULL,
	"expires_at" timestamp with time zone NOT NULL
);
--> statement-breakpoint
CREATE INDEX "receipts_expires" ON "millrace"."receipts" USING btree ("expires_at");
--> statement-breakpoint
CREATE INDEX "receipts_tenant" ON "millrace"."receipts" USING btree ("tenant") WHERE "millrace"."receipts"."tenant" is not null;
--> statement-breakpoint
-- From drizzle/functions/erase_tenant.sql
-- One step of erasing a tenant. It deletes at most p_rows of each kind, so that it doesn't hold locks for long.
-- Call it until it returns that all is done. You can stop and repeat this at any time. It only finishes when all
-- transactions have ended that published before the erasure started; o_idle means that there is nothing else left
-- to do.
--
-- It runs with its owner's privileges, like append, because events can only be deleted by such functions.
CREATE OR REPLACE FUNCTION "millrace"."erase_tenant"(
  p_tenant text,
  p_rows integer,
  OUT o_events bigint,
  OUT o_webhooks bigint,
  OUT o_done boolean,
  OUT o_idle boolean
)
LANGUAGE plpgsql VOLATILE SECURITY DEFINER SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET plan_cache_mode = force_custom_plan SET jit = off AS $$
DECLARE
  v_through bigint;
  v_notices bigint;
  v_own integer;
  v_horizon bigint;
  v_undecided boolean;
  v_rows bigint;
  v_more boolean := false;
  v_page record;
  v_erases_runs boolean;
BEGIN
  o_events := 0;
  o_webhooks := 0;
  o_done := false;
  o_idle := false;
  SELECT t.erase_through, t.notices_through, t.erases_runs INTO v_through, v_notices, v_erases_runs
    FROM "millrace"."tenants" t WHERE t.name = p_tenant AND t.erasing_since IS NOT NULL FOR UPDATE;
  IF NOT FOUND THEN
    o_done := true;
    RETURN;
  END IF;
  -- before the queries below, so that they see everything that is committed by now
  v_undecided := "millrace"."is_undecided"(v_through);

  -- its webhooks, but first their failed deliveries, because there can be many
  DELETE FROM "millrace"."deliveries" d USING (
      SELECT o.webhook_id, o."offset" FROM "millrace"."webhooks" w
        JOIN "millrace"."deliveries" o ON o.webhook_id = w.id WHERE w.tenant = p_tenant LIMIT p_rows) old
    WHERE d.webhook_id = old.webhook_id AND d."offset" = old."offset";
  GET DIAGNOSTICS v_rows = ROW_COUNT;
  v_more := v_rows >= p_rows;
  DELETE FROM "millrace"."attempts" a WHERE a.id IN (
    SELECT o.id FROM "millrace"."webhooks" w
      JOIN "millrace"."attempts" o ON o.webhook_id = w.id WHERE w.tenant = p_tenant LIMIT p_rows);
  GET DIAGNOSTICS v_rows = ROW_COUNT;
  v_more := v_more OR v_rows >= p_rows;
  DELETE FROM "millrace"."successes" s USING (
      SELECT o.webhook_id, o.id FROM "millrace"."webhooks" w
        JOIN "millrace"."successes" o ON o.webhook_id = w.id WHERE w.tenant = p_tenant LIMIT p_rows) old
    WHERE s.webhook_id = old.webhook_id AND s.id = old.id;
  GET DIAGNOSTICS v_rows = ROW_COUNT;
  v_more := v_more OR v_rows >= p_rows;
  IF NOT v_more THEN
    DELETE FROM "millrace"."webhooks" w WHERE w.id IN (
      SELECT o.id FROM "millrace"."webhooks" o WHERE o.tenant = p_tenant LIMIT p_rows);
    GET DIAGNOSTICS o_webhooks = ROW_COUNT;
    v_more := o_webhooks >= p_rows;
  END IF;

  IF v_erases_runs THEN
    v_more := "millrace"."erase_runs"(p_tenant, p_rows) OR v_more;
  END IF;
  DELETE FROM "millrace"."offsets" o WHERE o.tenant = p_tenant;
  DELETE FROM "millrace"."publish_keys" k USING (
      SELECT o.stream_id, o.key FROM "millrace"."publish_keys" o
        WHERE o.tenant = p_tenant AND o.offsets[1] <= v_through LIMIT p_rows) old
    WHERE k.stream_id = old.stream_id AND k.key = old.key;
  GET DIAGNOSTICS v_rows = ROW_COUNT;
  v_more := v_more OR v_rows >= p_rows;
  DELETE FROM "millrace"."receipts" r WHERE r.id = ANY (ARRAY(
    SELECT o.id FROM "millrace"."receipts" o WHERE o.tenant = p_tenant AND (o.moves OR v_erases_runs) LIMIT p_rows));
  GET DIAGNOSTICS v_rows = ROW_COUNT;
  v_more := v_more OR v_rows >= p_rows;

  -- Events that Millrace has published about the tenant's webhooks, and about deliveries of its events to other
  -- webhooks. They can only be found while the tenant's events exist.
  SELECT s.id INTO v_own FROM "millrace"."streams" s WHERE s.name = 'millrace.webhooks';
  SELECT h.o_horizon, h.o_horizon < h.o_last OR v_undecided INTO v_horizon, v_undecided FROM "millrace"."horizon"(v_own) h;
  SELECT max(n."offset") AS "offset", count(*) AS rows, array_agg(n."offset") FILTER (
      WHERE n.tenant = p_tenant OR (n.type = 'webhook.exhausted' AND EXISTS (
        SELECT FROM "millrace"."streams" s JOIN "millrace"."events" e ON e.stream_id = s.id
          WHERE s.name = n.data ->> 'stream' AND e."offset" = (n.data ->> 'offset')::bigint AND e.tenant = p_tenant))
    ) AS offsets INTO v_page
    FROM (
      SELECT e."offset", e.type, e.data, e.tenant FROM "millrace"."events" e
        WHERE e.stream_id = v_own AND e."offset" > v_notices AND e."offset" <= v_horizon
        ORDER BY e."offset" LIMIT p_rows) n;
  DELETE FROM "millrace"."events" e WHERE e.stream_id = v_own AND e."offset" = ANY (v_page.offsets);
  UPDATE "millrace"."tenants" t SET notices_through = v_page."offset"
    WHERE t.name = p_tenant AND v_page.rows > 0;
  IF v_page.rows >= p_rows THEN
    RETURN;
  END IF;

  FOR v_page IN
    SELECT p.stream_id, array_agg(p."offset") AS offsets FROM (
      SELECT e.stream_id, e."offset" FROM "millrace"."events" e
        WHERE e.tenant = p_tenant AND e."offset" <= v_through ORDER BY e.stream_id, e."offset" LIMIT p_rows) p
      GROUP BY p.stream_id
  LOOP
    IF "millrace"."forget_deliveries"(v_page.stream_id, v_page.offsets) THEN
      INSERT INTO "millrace"."erased_events" (stream_id, "offset", due_at)
        SELECT v_page.stream_id, o, clock_timestamp() + interval '2 minutes' FROM unnest(v_page.offsets) AS o
        ON CONFLICT DO NOTHING;
    END IF;
    DELETE FROM "millrace"."events" e
      WHERE e.stream_id = v_page.stream_id AND e."offset" = ANY (v_page.offsets);
    o_events := o_events + cardinality(v_page.offsets);
  END LOOP;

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
--> statement-breakpoint
-- From drizzle/functions/export_tenant.sql
-- Returns everything that belongs to a tenant, except its events and keys, as JSON for import_tenant in another
-- database. This includes the latest thousand attempts of each webhook.
CREATE OR REPLACE FUNCTION "millrace"."export_tenant"(p_tenant text) RETURNS text
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp SET jit = off AS $$
DECLARE
  v_ids text[] := ARRAY(SELECT w.id FROM "millrace"."webhooks" w WHERE w.tenant = p_tenant);
BEGIN
  RETURN json_build_object(
    'stamp', "millrace"."stamp_of"(p_tenant),
    'streams', (SELECT json_object_agg(s.id, s.name) FROM "millrace"."streams" s),
    'tenants', (SELECT coalesce(json_agg(t), '[]') FROM "millrace"."tenants" t WHERE t.name = p_tenant),
    'webhooks', (SELECT coalesce(json_agg(w), '[]') FROM "millrace"."webhooks" w WHERE w.id = ANY (v_ids)),
    'secrets', (SELECT coalesce(json_agg(k), '[]') FROM "millrace"."webhook_secrets" k WHERE k.webhook_id = ANY (v_ids)),
    'spans', (SELECT coalesce(json_agg(s), '[]') FROM "millrace"."webhook_spans" s WHERE s.webhook_id = ANY (v_ids)),
    'deliveries', (
      SELECT coalesce(json_agg("millrace"."with_answer"(to_json(d))), '[]')
        FROM "millrace"."deliveries" d WHERE d.webhook_id = ANY (v_ids)),
    'trouble', (
      SELECT coalesce(json_agg("millrace"."with_answer"(d.delivery)), '[]') FROM "millrace"."shared_trouble"(p_tenant) d),
    'attempts', (
      SELECT coalesce(json_agg(a), '[]') FROM unnest(v_ids) AS i (id) CROSS JOIN LATERAL (
        SELECT * FROM "millrace"."attempts" a WHERE a.webhook_id = i.id ORDER BY a.id DESC LIMIT 1000) a),
    'successes', (
      SELECT coalesce(json_agg(s), '[]') FROM unnest(v_ids) AS i (id) CROSS JOIN LATERAL (
        SELECT * FROM "millrace"."successes" s WHERE s.webhook_id = i.id ORDER BY s.id DESC LIMIT 1000) s),
    'receipts', (SELECT coalesce(json_agg(r), '[]') FROM "millrace"."receipts" r WHERE r.tenant = p_tenant AND r.moves),
    'offsets', (SELECT coalesce(json_agg(o), '[]') FROM "millrace"."offsets" o WHERE o.tenant = p_tenant)
  )::text;
END
$$;
--> statement-breakpoint
-- From drizzle/functions/import_tenant.sql
-- Applies the result of export_tenant, and replaces what an earlier call has imported. The tenant's webhooks are
-- suspended until settle_tenant completes the move. Until then, failed deliveries of its events to webhooks for all
-- customers are postponed. Workers that deliver to those have to know about them before the tenant's first new
-- event, so that events with the same keys wait. So this returns their leases, like begin_departure.
CREATE OR REPLACE FUNCTION "millrace"."import_tenant"(p_tenant text, p_data text) RETURNS text[]
LANGUAGE plpgsql VOLATILE SECURITY DEFINER SET search_path = pg_catalog, pg_temp SET jit = off AS $$
DECLARE
  v_data CONSTANT json := p_data;
  -- taken out of v_data once: each look into that parses all of it
  v_streams CONSTANT json := v_data -> 'streams';
  v_row json;
  v_line record;
  v_tenant "millrace"."tenants";
  v_webhook "millrace"."webhooks";
  v_offset "millrace"."offsets";
  v_attempt "millrace"."attempts";
  v_success "millrace"."successes";
  v_shared text[];
BEGIN
  DELETE FROM "millrace"."successes" s USING "millrace"."webhooks" w WHERE w.tenant = p_tenant AND s.webhook_id = w.id;
  DELETE FROM "millrace"."webhooks" w WHERE w.tenant = p_tenant;
  DELETE FROM "millrace"."offsets" o WHERE o.tenant = p_tenant;
  DELETE FROM "millrace"."tenants" t WHERE t.name = p_tenant;
  FOR v_row IN SELECT * FROM json_array_elements(v_data -> 'tenants') LOOP
    v_tenant := json_populate_record(NULL::"millrace"."tenants", v_row);
    INSERT INTO "millrace"."tenants" VALUES (v_tenant.*);
  END LOOP;
  FOR v_row IN SELECT * FROM json_array_elements(v_data -> 'webhooks') LOOP
    v_webhook := json_populate_record(NULL::"millrace"."webhooks", v_row);
    v_webhook.stream_id := "millrace"."ensure_stream"(v_streams ->> v_webhook.stream_id::text);
    v_webhook.suspended := true;
    v_webhook.lease_token := NULL;
    v_webhook.lease_until := NULL;
    INSERT INTO "millrace"."webhooks" VALUES (v_webhook.*);
  END LOOP;
  INSERT INTO "millrace"."webhook_secrets"
    SELECT * FROM json_populate_recordset(NULL::"millrace"."webhook_secrets", v_data -> 'secrets');
  INSERT INTO "millrace"."webhook_spans"
    SELECT * FROM json_populate_recordset(NULL::"millrace"."webhook_spans", v_data -> 'spans');
  INSERT INTO "millrace"."receipts"
    SELECT * FROM json_populate_recordset(NULL::"millrace"."receipts", v_data -> 'receipts') ON CONFLICT DO NOTHING;
  INSERT INTO "millrace"."deliveries"
    SELECT * FROM json_populate_recordset(NULL::"millrace"."deliveries", v_data -> 'deliveries');
  FOR v_row IN SELECT * FROM json_array_elements(v_data -> 'offsets') LOOP
    v_offset := json_populate_record(NULL::"millrace"."offsets", v_row);
    v_offset.stream_id := "millrace"."ensure_stream"(v_streams ->> v_offset.stream_id::text);
    INSERT INTO "millrace"."offsets" VALUES (v_offset.*);
  END LOOP;
  -- the attempts get new ids, in the same order
  FOR v_line IN
    SELECT l.line, l.succeeded FROM (
      SELECT a AS line, false AS succeeded FROM json_array_elements(v_data -> 'attempts') a
      UNION ALL SELECT s, true FROM json_array_elements(v_data -> 'successes') s) l
      ORDER BY (l.line ->> 'id')::bigint
  LOOP
    IF v_line.succeeded THEN
      v_success := json_populate_record(NULL::"millrace"."successes", v_line.line);
      v_success.id := nextval('"millrace"."attempts_id_seq"');
      INSERT INTO "millrace"."successes" VALUES (v_success.*);
    ELSE
      v_attempt := json_populate_record(NULL::"millrace"."attempts", v_line.line);
      v_attempt.id := nextval('"millrace"."attempts_id_seq"');
      INSERT INTO "millrace"."attempts" OVERRIDING SYSTEM VALUE VALUES (v_attempt.*);
    END IF;
  END LOOP;

  DELETE FROM "millrace"."deliveries" d USING "millrace"."shared_trouble"(p_tenant) t
    WHERE d.webhook_id = t.delivery ->> 'webhook_id' AND d."offset" = t."offset";
  WITH arrived AS (
    INSERT INTO "millrace"."deliveries"
      SELECT d.* FROM json_populate_recordset(NULL::"millrace"."deliveries", v_data -> 'trouble') d
        WHERE EXISTS (SELECT FROM "millrace"."webhooks" w WHERE w.id = d.webhook_id)
      RETURNING webhook_id
  )
  SELECT array_agg(DISTINCT a.webhook_id) INTO v_shared FROM arrived a;
  -- Several tenants can use the same key. So the first delivery in each unit is its head, whichever tenant it
  -- belongs to, and all others wait. The imported ones wait for settle_tenant.
  UPDATE "millrace"."deliveries" d
    SET state = CASE WHEN u.first THEN 'retrying' ELSE 'blocked' END,
      due_at = CASE WHEN u.first AND u.came THEN coalesce(d.due_at, clock_timestamp()) + interval '2400 hours'
        WHEN u.first THEN coalesce(d.due_at, clock_timestamp()) END
    FROM (
      SELECT o.webhook_id, o."offset", e.tenant IS NOT DISTINCT FROM p_tenant AS came,
          o.unit IS NULL OR row_number() OVER (PARTITION BY o.webhook_id, o.unit ORDER BY o."offset") = 1 AS first
        FROM "millrace"."deliveries" o
        JOIN "millrace"."webhooks" w ON w.id = o.webhook_id
        LEFT JOIN "millrace"."events" e ON e.stream_id = w.stream_id AND e."offset" = o."offset"
        WHERE o.webhook_id = ANY (v_shared) AND o.state <> 'dead'
    ) u
    WHERE d.webhook_id = u.webhook_id AND d."offset" = u."offset";
  UPDATE "millrace"."webhooks" w SET lease_version = w.lease_version + 1 WHERE w.id = ANY (v_shared);
  PERFORM "millrace"."wake_webhook"(i) FROM unnest(v_shared) AS i;
  RETURN "millrace"."leases_of"(v_shared);
END
$$;

REVOKE ALL ON FUNCTION "millrace"."import_tenant"(text, text) FROM PUBLIC;
