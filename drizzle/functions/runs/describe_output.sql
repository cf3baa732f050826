-- Returns what a worker has to know of a run's output, as JSON: see src/work/steps/stored-output.ts.
CREATE OR REPLACE FUNCTION "millrace"."describe_output"(p_id bigint) RETURNS text
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp
PLANNER (cached_plan, index_scans) AS $$
DECLARE
  -- there, `left` and `right` count bytes
  v_has_bytes CONSTANT boolean := getdatabaseencoding() = 'SQL_ASCII';
  v_characters CONSTANT text := E'(?:[^\\x80-\\xbf][\\x80-\\xbf]*){48}';
BEGIN
  RETURN (
    WITH entries (position, type, step, data) AS MATERIALIZED (
      SELECT u.* FROM "millrace"."run_entries" e CROSS JOIN LATERAL "millrace"."unpack_entry"(e.position, e.type, e.step, e.data) u
        WHERE e.run_id = p_id AND e.kind = 'output'
    ), mark AS MATERIALIZED (
      SELECT e.position, e.data FROM entries e WHERE e.type = 'mark' ORDER BY e.position DESC LIMIT 1
    )
    SELECT json_build_object(
      'last', coalesce((SELECT max(e.position) FROM entries e), 0),
      'markedUntil', coalesce((SELECT m.data FROM mark m), '0'),
      'excerpts', ARRAY(
        SELECT json_build_array(x.excerpt, count(*)) FROM (
          SELECT CASE WHEN length(e.data::text) <= 96 THEN e.data::text
              WHEN NOT v_has_bytes THEN left(e.data::text, 48) || right(e.data::text, 48)
              WHEN length(convert_to(e.data::text, 'UTF8'), 'UTF8') <= 96 THEN e.data::text
              ELSE substring(left(e.data::text, 192), '^' || v_characters) || substring(right(e.data::text, 192), v_characters || '$')
            END AS excerpt
            FROM entries e WHERE e.position < (SELECT m.position FROM mark m) AND e.type = 'chunk' AND e.step IS NULL) x
          GROUP BY x.excerpt),
      'sources', ARRAY(
        SELECT to_json(s) FROM (
          SELECT e.step, e.step IS NULL AND e.position < coalesce((SELECT m.position FROM mark m), 0) AS "isFinal",
              min(e.position) AS "from", count(*), sum(octet_length(e.data::text)) AS bytes
            FROM entries e WHERE e.type = 'chunk' GROUP BY 1, 2) s))::text);
END
$$;
