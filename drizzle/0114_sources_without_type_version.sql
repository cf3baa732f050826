-- Compatible with processes that know 0097_older_grants.
-- The next release runs: ALTER TABLE "millrace"."installation" DROP COLUMN "gap_at";
--> statement-breakpoint
-- The next release runs: ALTER TABLE "millrace"."sources" DROP COLUMN "type_version";
--> statement-breakpoint
-- From drizzle/functions/events/continue_offsets.sql
-- Makes sure that no offset is used twice, and that new offsets are higher than any that a reader has passed. After
-- a failover that lost the last commits, in a restored copy, or after a logical migration, the sequence can be too
-- low. So every session calls this before its first publish: if the server has a history that the installation
-- doesn't know yet, new offsets start a million above the highest one that is saved anywhere. The row's lock makes
-- other sessions wait, so nobody takes offsets in the meantime. continue_sequences does the same for all other numbers.
--
-- With p_repair, it also checks if the history is the same, in case the sequence or tables were restored by hand.
-- Then others may be publishing, and raise_offsets waits for them. Returns the last offset before the gap that it
-- created, and the last one in it; null if there was no need for one.
CREATE OR REPLACE FUNCTION "millrace"."continue_offsets"(
  p_repair boolean,
  OUT o_after bigint,
  OUT o_through bigint
)
LANGUAGE plpgsql VOLATILE SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  v_history text := "millrace"."server_history"();
  v_known text;
  v_last bigint;
  v_gap bigint;
BEGIN
  SELECT i.server_history INTO v_known FROM "millrace"."installation" i;
  -- before the history is stored, because that tells other sessions that all sequences have jumped
  PERFORM "millrace"."continue_sequences"(p_repair OR v_known <> v_history);
  IF v_known <> v_history OR (p_repair AND "millrace"."highest_offset"() > "millrace"."last_offset"()) THEN
    SELECT i.server_history INTO v_known FROM "millrace"."installation" i FOR UPDATE;
    v_last := "millrace"."last_offset"();
    v_gap := greatest("millrace"."highest_offset"() - v_last, 0);
    IF v_known <> v_history THEN
      o_through := v_last + v_gap + 1000000;
      PERFORM setval('"millrace"."event_offset"', o_through);
    ELSIF v_gap > 0 THEN
      SELECT r.o_through INTO o_through FROM "millrace"."raise_offsets"(v_last + v_gap) r;
    END IF;
    IF o_through IS NOT NULL THEN
      o_after := v_last;
      -- a move leaves the sequence behind, but loses none of the events that readers have passed
      UPDATE "millrace"."installation" SET gap_through = o_through,
        gap_after = greatest(o_after, (SELECT max(h.horizon) FROM "millrace"."horizon_marks" h),
          (SELECT max((SELECT max(e."offset") FROM "millrace"."events" e WHERE e.stream_id = s.id)) FROM "millrace"."streams" s)),
        server_history = CASE WHEN server_history IS NOT NULL THEN v_history END
        WHERE singleton = 1;
    END IF;
  END IF;
  IF p_repair THEN
    PERFORM "millrace"."mark_sequences"();
    -- events that were put back by hand
    UPDATE "millrace"."streams" s SET starts_after = 0 WHERE s.starts_after > 0 AND s.starts_after >= (
      SELECT e."offset" FROM "millrace"."events" e WHERE e.stream_id = s.id ORDER BY e."offset" LIMIT 1);
  END IF;
  PERFORM set_config(btrim('"millrace"', '"') || '.offsets', 'continued', false);
END
$$;

REVOKE ALL ON FUNCTION "millrace"."continue_offsets"(boolean) FROM PUBLIC;
--> statement-breakpoint
-- From drizzle/functions/events/put_source.sql
-- Creates or replaces a source. Its stream may get the default_retention. Without p_sealed, the source is declared in
-- code. The two kinds never replace each other: then it returns false.
CREATE OR REPLACE FUNCTION "millrace"."put_source"(p_source json, p_sealed text) RETURNS boolean
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  v_put boolean;
BEGIN
  IF p_sealed IS NOT NULL AND p_source ->> 'tenant' IS NOT NULL THEN
    PERFORM "millrace"."ensure_tenant"(p_source ->> 'tenant');
  END IF;
  INSERT INTO "millrace"."sources" AS s (name, provider, stream, tenant, hmac, endpoint_id, sealed)
    SELECT n.*, p_sealed FROM json_to_record(p_source)
      AS n (name text, provider text, stream text, tenant text, hmac json, "endpointId" text)
    ON CONFLICT (name) DO UPDATE
      SET provider = excluded.provider, stream = excluded.stream, tenant = excluded.tenant, hmac = excluded.hmac,
        endpoint_id = excluded.endpoint_id, sealed = excluded.sealed, version = excluded.version
      WHERE (s.sealed IS NULL) = (p_sealed IS NULL);
  v_put := FOUND;
  -- an app uses its declaration in any case
  IF v_put OR p_sealed IS NULL THEN
    PERFORM "millrace"."default_retention"(p_source ->> 'stream');
  END IF;
  RETURN v_put;
END
$$;
