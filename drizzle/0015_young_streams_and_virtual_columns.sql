-- Compatible with processes that know 0000_baseline.
-- From drizzle/functions/trigger_start.sql
-- The offset after which a new trigger starts: before the events since p_since, and before those of open transactions. A
-- stream from the last day that no other deployment has used comes with this one. SQL may have published to it before
-- the app first ran, so it is read from its beginning.
CREATE OR REPLACE FUNCTION "millrace"."trigger_start"(p_deployment_id integer, p_stream_id integer, p_since timestamptz)
RETURNS bigint
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET enable_bitmapscan = off SET enable_sort = off SET jit = off AS $$
DECLARE
  v_horizon bigint;
BEGIN
  IF EXISTS (
    SELECT FROM "millrace"."streams" s
      WHERE s.id = p_stream_id AND s.created_at > p_since - interval '24 hours' AND NOT EXISTS (
        SELECT FROM "millrace"."deployments" d
          WHERE d.id <> p_deployment_id AND jsonb_path_match(d.declarations,
            '$.streams[*].name == $name || $.sources[*].stream == $name || $.jobs[*].on[*].stream == $name',
            jsonb_build_object('name', s.name)))
  ) THEN
    RETURN 0;
  END IF;
  SELECT h.o_horizon INTO v_horizon FROM "millrace"."horizon"(p_stream_id) h;
  RETURN coalesce((
    SELECT e."offset" FROM "millrace"."events" e
      WHERE e.stream_id = p_stream_id AND e."offset" <= v_horizon AND e.published_at < p_since
      ORDER BY e."offset" DESC LIMIT 1), 0);
END
$$;
--> statement-breakpoint
-- From drizzle/functions/column_json.sql
-- The expression that turns a column of a watched table into JSON text; null if the table has no such column. Values of
-- `bigint` and `numeric` become strings, because most readers would round them.
--
-- A virtual column is null in a trigger, so it is computed. The settings keep the text of its expression the same.
--
-- @param p_row the expression for the row, such as `NEW`
CREATE OR REPLACE FUNCTION "millrace"."column_json"(p_table regclass, p_row text, p_column text) RETURNS text
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp SET TimeZone = 'UTC' SET DateStyle = 'ISO'
SET IntervalStyle = 'postgres' SET extra_float_digits = 1 SET bytea_output = 'hex' AS $$
BEGIN
  RETURN (
    SELECT format('coalesce(to_json(%s%s)::text COLLATE "default", ''null'')',
        CASE WHEN a.attgenerated = 'v' THEN (
          SELECT format('(SELECT (%s)::%s FROM (SELECT %s.*) r)', pg_get_expr(d.adbin, d.adrelid), format_type(a.atttypid, a.atttypmod), p_row)
            FROM pg_attrdef d WHERE d.adrelid = a.attrelid AND d.adnum = a.attnum)
          ELSE format('%s."%s"', p_row, replace(p_column, '"', '""')) END,
        CASE WHEN ARRAY[t.oid, t.typbasetype]::regtype[] && '{int8,numeric}' THEN '::text'
          WHEN ARRAY[t.oid, t.typbasetype]::regtype[] && '{_int8,_numeric}' THEN '::text[]' END)
      FROM pg_attribute a JOIN pg_type t ON t.oid = a.atttypid
      WHERE a.attrelid = p_table AND a.attname = p_column COLLATE "C" AND a.attnum > 0 AND NOT a.attisdropped);
END
$$;
