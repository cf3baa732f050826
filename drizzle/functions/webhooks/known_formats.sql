-- The format keys of the webhooks that a process may take. p_format_keys lists its formats as 'format STREAM NAME'.
--
-- It would skip the events for which it has no text. So it leaves a chat format alone, unless it also lists each type for
-- which the current deployment has one, as 'text STREAM NAME TYPE'.
CREATE OR REPLACE FUNCTION "millrace"."known_formats"(p_format_keys text[]) RETURNS text[]
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp
PLANNER (cached_plan, index_scans) AS $$
BEGIN
  IF p_format_keys = '{}' THEN
    RETURN ARRAY[''];
  END IF;
  RETURN ARRAY[''] || ARRAY(
    SELECT "millrace"."format_key"(s.id, split_part(k.id, ' ', 3))
      FROM unnest(p_format_keys) AS k (id)
      CROSS JOIN LATERAL (SELECT s.id FROM "millrace"."streams" s WHERE s.name = split_part(k.id, ' ', 2) OFFSET 0) s
      WHERE k.id ^@ 'format ' AND p_format_keys @> ARRAY(
        SELECT 'text ' || substr(k.id, 8) || ' ' || unnest(f.types) FROM "millrace"."webhook_formats" f
          WHERE f.stream_id = s.id AND f.name = split_part(k.id, ' ', 3) AND f.chat IS NOT NULL));
END
$$;
