-- Publishes what queue_change has kept, at the commit. Changes stay in their order, except that those of one key trade
-- places if a nested statement has overtaken another: see record_change.
--
-- It also runs for each event that queue_event has kept, in the order of the calls.
CREATE OR REPLACE FUNCTION "millrace"."publish_queued"() RETURNS trigger
LANGUAGE plpgsql VOLATILE SECURITY DEFINER SET search_path = pg_catalog, pg_temp
PLANNER (cached_plan) SET enable_seqscan = off AS $$
DECLARE
  v_last tid := nullif(nullif(current_setting(btrim('"millrace"', '"') || '.queued', true), ''), 'all')::tid;
  v_rows tid[];
  v_key record;
  v_from integer := 1;
  v_ignored boolean;
  v_batch record;
BEGIN
  -- the columns of another table could have casts, which would run with the owner's privileges
  IF TG_RELID <> '"millrace"."queued_changes"'::regclass THEN
    RETURN NULL;
  END IF;
  IF NEW.name IS NULL THEN
    -- Creates all new streams in the order of their names, or two commits could each wait for the other's.
    IF NOT EXISTS (SELECT FROM "millrace"."streams" s WHERE s.name = NEW.stream) THEN
      PERFORM "millrace"."ensure_stream"(n.stream)
        FROM (SELECT DISTINCT q.stream FROM "millrace"."queued_changes" q WHERE q.name IS NULL ORDER BY q.stream) n;
    END IF;
    v_ignored := "millrace"."wake_stream"(("millrace"."append"(NEW.stream, ARRAY[NEW.type], ARRAY[NEW.key], ARRAY[NEW.data],
      ARRAY[NEW.headers], NEW.idempotency_key, NEW.content_hash, ARRAY[NEW.event_tenant])).o_stream_id) IS NULL;
    DELETE FROM "millrace"."queued_changes" q WHERE q.ctid = NEW.ctid;
    RETURN NULL;
  END IF;
  -- assignments, because PERFORM would start the executor
  v_ignored := set_config(btrim('"millrace"', '"') || '.queued', '', true) IS NULL;
  IF v_last = NEW.ctid THEN
    -- the only one
    IF NEW.type IS NOT NULL THEN
      v_ignored := "millrace"."wake_stream"(("millrace"."append"(NEW.stream, ARRAY[NEW.type], ARRAY[NEW.key], ARRAY[NEW.data], NULL, NULL,
        'table', ARRAY[NEW.event_tenant])).o_stream_id) IS NULL;
    END IF;
    DELETE FROM "millrace"."queued_changes" q WHERE q.ctid = v_last;
    RETURN NULL;
  END IF;
  v_rows := ARRAY(
    WITH RECURSIVE walk (tid, previous, id) AS (
      SELECT q.ctid, q.previous, q.id FROM "millrace"."queued_changes" q WHERE q.ctid = v_last
      UNION ALL
      SELECT q.* FROM walk w CROSS JOIN LATERAL (
        SELECT q.ctid, q.previous, q.id FROM "millrace"."queued_changes" q
          WHERE q.ctid = w.previous::tid AND q.id + 0 < w.id OFFSET 0) q)
    SELECT w.tid FROM walk w ORDER BY w.id);
  -- The setting was reset in between. Only this transaction's rows are visible.
  IF v_rows[1] IS DISTINCT FROM NEW.ctid THEN
    v_rows := ARRAY(SELECT q.ctid FROM "millrace"."queued_changes" q WHERE q.name IS NOT NULL ORDER BY q.id);
  END IF;

  -- A row's versions can't be followed across a change that wasn't watched, a TRUNCATE, or a rewrite of the table.
  IF current_setting(btrim('"millrace"', '"') || '.skipped', true) IS DISTINCT FROM 'yes' THEN
    FOR v_key IN
      SELECT k.* FROM (
        SELECT array_agg(c.place ORDER BY c.place) AS places, array_agg(c.tid ORDER BY c.place) AS rows,
            "millrace"."order_versions"(array_agg(c.old_version ORDER BY c.place), array_agg(c.new_version ORDER BY c.place)) AS sorted
          FROM (
            SELECT u.tid, u.place::integer, q.file, q.key, q.old_version, q.new_version,
                count(*) FILTER (WHERE q.file IS NULL) OVER (PARTITION BY q.name ORDER BY u.place) AS truncations
              FROM unnest(v_rows) WITH ORDINALITY AS u (tid, place)
              CROSS JOIN LATERAL (
                SELECT q.name COLLATE "C" AS name, q.file, q.key COLLATE "C" AS key, q.old_version, q.new_version
                  FROM "millrace"."queued_changes" q WHERE q.ctid = u.tid OFFSET 0) q) c
          WHERE c.key IS NOT NULL GROUP BY c.file, c.truncations, c.key HAVING count(*) > 1 OFFSET 0) k
        WHERE k.sorted IS NOT NULL
    LOOP
      FOR i IN 1..cardinality(v_key.sorted) LOOP
        v_rows[v_key.places[i]] := v_key.rows[v_key.sorted[i]];
      END LOOP;
    END LOOP;
  END IF;

  -- the events of a batch have to fit into one array of 1 GB
  WHILE v_from <= cardinality(v_rows) LOOP
    FOR v_batch IN
      SELECT q.stream, array_agg(q.type ORDER BY u.place) AS types, array_agg(q.key ORDER BY u.place) AS keys,
          array_agg(q.data ORDER BY u.place) AS data, array_agg(q.event_tenant ORDER BY u.place) AS tenants
        FROM unnest(v_rows[v_from : v_from + 199]) WITH ORDINALITY AS u (tid, place)
        CROSS JOIN LATERAL (SELECT * FROM "millrace"."queued_changes" q WHERE q.ctid = u.tid OFFSET 0) q
        WHERE q.type IS NOT NULL GROUP BY q.stream ORDER BY min(u.place)
    LOOP
      v_ignored := "millrace"."wake_stream"(("millrace"."append"(v_batch.stream, v_batch.types, v_batch.keys, v_batch.data, NULL, NULL,
        'table', v_batch.tenants)).o_stream_id) IS NULL;
    END LOOP;
    DELETE FROM "millrace"."queued_changes" q WHERE q.ctid = ANY (v_rows[v_from : v_from + 199]);
    v_from := v_from + 200;
  END LOOP;
  RETURN NULL;
END
$$;

REVOKE ALL ON FUNCTION "millrace"."publish_queued"() FROM PUBLIC;

DO $do$ BEGIN
  CREATE CONSTRAINT TRIGGER "publish_queued" AFTER INSERT ON "millrace"."queued_changes"
    DEFERRABLE INITIALLY DEFERRED FOR EACH ROW WHEN (NEW.previous IS NULL) EXECUTE FUNCTION "millrace"."publish_queued"();
EXCEPTION WHEN duplicate_object THEN NULL;
END $do$;
