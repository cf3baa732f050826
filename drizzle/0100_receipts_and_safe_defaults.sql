-- Compatible with processes that know 0097_older_grants.
-- Folded from 0100_safe_defaults_and_receipts.
-- Makes each database of an installation with several an installation of its own. It keeps its id and its offsets, so every
-- `webhook-id` stays the same. src/postgres/db/migrate/several-databases.ts has checked that no tenant is being moved.
LOCK TABLE "millrace"."placements";
--> statement-breakpoint
DO $do$
BEGIN
  IF NOT EXISTS (SELECT FROM "millrace"."installation" i WHERE i.database_name IS NOT NULL) THEN
    RETURN;
  END IF;
  -- Events that came with a tenant kept their offsets, which are below this database's range of 30 billion. A horizon that was
  -- saved before they were published may cover them, and retention would delete them too early.
  DELETE FROM "millrace"."horizon_marks" m USING (
      SELECT s.id, max(e.published_at) AS published_at
        FROM "millrace"."streams" s CROSS JOIN "millrace"."placements" p CROSS JOIN LATERAL (
          SELECT e.published_at FROM "millrace"."events" e
            WHERE e.tenant = ANY (ARRAY[p.tenant]) AND e.stream_id = s.id
              AND e."offset" <= (SELECT "millrace"."last_offset"() / 30000000000 * 30000000000)
            ORDER BY e.tenant DESC, e."offset" DESC LIMIT 1) e
        WHERE NOT p.away AND s.id IN (SELECT h.stream_id FROM "millrace"."horizon_marks" h) GROUP BY s.id) moved
    WHERE m.stream_id = moved.id AND m.at < moved.published_at;
  -- Only a process with MILLRACE_DATABASES reads this column. One that still runs has to fail, or it would take the tenants of
  -- other databases for those of this one.
  IF EXISTS (SELECT FROM "millrace"."placements" p, "millrace"."installation" i WHERE p.away AND i.home) THEN
    ALTER TABLE "millrace"."placements" RENAME COLUMN "tag" TO "several_databases_are_gone";
  END IF;
  TRUNCATE "millrace"."placements";
  DELETE FROM "millrace"."sequence_marks" k WHERE k.name IN ('offset_range', 'placement_change');
  UPDATE "millrace"."installation" SET database_name = NULL, home = true, shared_stamp = NULL WHERE singleton = 1;
END $do$;
--> statement-breakpoint
-- The last release still calls the next four functions. With one database it goes on working, but it can't join databases,
-- place a tenant or move one, because no write waits for a move any more.
CREATE OR REPLACE FUNCTION "millrace"."assert_resident"(p_tenants text[]) RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
END
$$;
--> statement-breakpoint
CREATE OR REPLACE FUNCTION "millrace"."join_installation"(p_name text, p_id uuid, p_start bigint) RETURNS void
LANGUAGE plpgsql VOLATILE SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
BEGIN
  PERFORM "millrace"."assert_caller"('"millrace"."join_installation"');
  RAISE EXCEPTION 'a newer Millrace has migrated this database, so it cannot be one of several' USING ERRCODE = 'MR005';
END
$$;
--> statement-breakpoint
-- import_tenant ends with this, so a call that has waited for this migration fails too.
CREATE OR REPLACE FUNCTION "millrace"."leases_of"(p_ids text[]) RETURNS text[]
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
  RAISE EXCEPTION 'a newer Millrace has migrated this database, so it cannot be one of several' USING ERRCODE = 'MR005';
END
$$;
--> statement-breakpoint
-- A joined database has this as a trigger on `events`, where it now only refuses those of import_events.
CREATE OR REPLACE FUNCTION "millrace"."refuse_elsewhere"() RETURNS trigger
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
  IF TG_TABLE_NAME = 'placements' OR current_setting('millrace.arriving', true) <> '' THEN
    RAISE EXCEPTION 'a newer Millrace has migrated this database, so it cannot be one of several' USING ERRCODE = 'MR005';
  END IF;
  RETURN NULL;
END
$$;
--> statement-breakpoint
CREATE TRIGGER refuse_elsewhere BEFORE INSERT ON "millrace"."placements"
  FOR EACH STATEMENT EXECUTE FUNCTION "millrace"."refuse_elsewhere"();
