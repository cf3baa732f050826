-- Deletes what import_events has copied here, if a trim or an erasure has deleted the original since. p_offsets is the
-- result of first_offsets in the tenant's database, and p_key_offset the lowest offset of its idempotency keys there.
CREATE OR REPLACE FUNCTION "millrace"."trim_copy"(p_tenant text, p_offsets text, p_key_offset bigint) RETURNS void
LANGUAGE plpgsql VOLATILE SECURITY DEFINER SET search_path = pg_catalog, pg_temp
PLANNER (no_jit) AS $$
DECLARE
  v_offsets CONSTANT jsonb := p_offsets;
  v_all CONSTANT bigint := 9223372036854775807;
  v_stream record;
BEGIN
  PERFORM "millrace"."assert_caller"('"millrace"."trim_copy"');
  IF NOT coalesce((SELECT p.away FROM "millrace"."placements" p WHERE p.tenant = p_tenant),
      (SELECT NOT i.home FROM "millrace"."installation" i)) THEN
    RAISE EXCEPTION 'the tenant lives in this database' USING ERRCODE = 'MR005';
  END IF;
  FOR v_stream IN SELECT s.id, coalesce((v_offsets ->> s.name)::bigint, v_all) AS kept FROM "millrace"."streams" s LOOP
    DELETE FROM "millrace"."events" e
      WHERE e.tenant = p_tenant AND e.stream_id = v_stream.id AND e."offset" < v_stream.kept;
  END LOOP;
  DELETE FROM "millrace"."webhook_changes" c
    WHERE c.tenant = p_tenant AND c."offset" < coalesce((v_offsets ->> 'millrace.audit')::bigint, v_all);
  DELETE FROM "millrace"."publish_keys" k WHERE k.tenant = p_tenant AND k.offsets[1] < coalesce(p_key_offset, v_all);
END
$$;

REVOKE ALL ON FUNCTION "millrace"."trim_copy"(text, text, bigint) FROM PUBLIC;
