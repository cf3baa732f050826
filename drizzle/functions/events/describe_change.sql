-- Makes the event for a row of a watched table. p_old or p_new is null if the row was inserted or deleted.
--
-- The arrays are parallel: first the p_listed columns that are published, then the p_keyed columns of the primary key,
-- then the tenant's column if there is one. Values are JSON texts; null: it could not be read.
CREATE OR REPLACE FUNCTION "millrace"."describe_change"(
  p_columns text[],
  p_listed integer,
  p_keyed integer,
  p_old text[],
  p_new text[],
  OUT o_key text,
  OUT o_tenant text,
  OUT o_data text
)
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  v_row text[];
  v_old text;
  v_new text;
  v_missing text[];
  -- places in p_new, and negated ones in p_old
  v_left_out integer[];
BEGIN
  -- An event has at most 512 levels, of which two are around the values. A deeper value is left out like one that can't be read.
  IF greatest(pg_column_size(p_old), pg_column_size(p_new)) > 1020 THEN
    FOR i IN 1..p_listed LOOP
      IF octet_length(p_new[i]) > 1020 AND "millrace"."is_deeper_than"(p_new[i], 510) THEN
        p_new[i] := NULL;
      END IF;
      IF octet_length(p_old[i]) > 1020 AND "millrace"."is_deeper_than"(p_old[i], 510) THEN
        p_old[i] := NULL;
      END IF;
    END LOOP;
  END IF;
  v_row := coalesce(p_new, p_old);
  -- Values stay as far as they fit into the 1 MiB that receivers expect: new ones before old ones, the smallest first.
  IF array_position(v_row, NULL) > 0 OR array_position(p_old, NULL) > 0
      OR greatest(pg_column_size(p_old), pg_column_size(p_new)) > 400000 THEN
    SELECT array_agg(DISTINCT p_columns[abs(c.place)]), array_agg(c.place) INTO v_missing, v_left_out
      FROM (
        SELECT v.place, v.bytes, sum(v.bytes) OVER (ORDER BY v.bytes > 1000000, v.place < 0, v.bytes, v.place) AS total
          FROM (
            SELECT i, octet_length(p_new[i]) + octet_length(p_columns[i]) FROM generate_subscripts(p_new, 1) i
            UNION ALL
            SELECT -i, octet_length(p_old[i]) + octet_length(p_columns[i]) FROM generate_subscripts(p_old, 1) i
              WHERE (p_old[i] = p_new[i]) IS NOT TRUE
          ) v (place, bytes)
      ) c
      WHERE c.bytes IS NULL OR c.total > 1000000;
  END IF;
  FOR i IN 1..p_listed LOOP
    IF p_new[i] IS NOT NULL AND (i = ANY (v_left_out)) IS NOT TRUE THEN
      v_new := concat_ws(',', v_new, to_json(p_columns[i])::text || ':' || p_new[i]);
    END IF;
    IF p_old[i] <> coalesce(p_new[i], '') AND (-i = ANY (v_left_out)) IS NOT TRUE THEN
      v_old := concat_ws(',', v_old, to_json(p_columns[i])::text || ':' || p_old[i]);
    END IF;
  END LOOP;

  IF p_keyed = 1 THEN
    o_key := v_row[p_listed + 1]::json #>> '{}';
  ELSIF array_position(v_row[p_listed + 1 : p_listed + p_keyed], NULL) IS NULL THEN
    o_key := '[' || array_to_string(v_row[p_listed + 1 : p_listed + p_keyed], ',') || ']';
  END IF;
  IF NOT "millrace"."is_label"(o_key, 512) THEN
    o_key := 'sha256:' || encode(sha256(convert_to(o_key, 'UTF8')), 'hex');
  END IF;
  o_tenant := v_row[p_listed + p_keyed + 1]::json #>> '{}';
  IF NOT "millrace"."is_label"(o_tenant, 128) OR o_tenant IN ('.', '..') THEN
    o_tenant := NULL;
    v_missing := array_remove(v_missing, p_columns[p_listed + p_keyed + 1]) || p_columns[p_listed + p_keyed + 1];
  END IF;
  -- `missing` comes first, where `doctor` looks for it
  o_data := '{' || concat_ws(',', '"missing":' || to_json(v_missing)::text,
    CASE WHEN p_new IS NOT NULL THEN concat('"new":{', v_new, '}') END,
    CASE WHEN p_old IS NOT NULL THEN concat('"old":{', v_old, '}') END) || '}';
END
$$;
