-- Returns the arguments p_entries and p_log of write_receipts for a flush that has waited p_ms, such as for a migration's lock. A delivery's
-- time is stored as its distance to the writing of its row, and the worker only knows the distance to the start of the flush.
CREATE OR REPLACE FUNCTION "millrace"."add_wait"(p_entries text[], p_log json, p_ms bigint, OUT o_entries text[], OUT o_log json)
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
  o_entries := ARRAY(
    SELECT (
        SELECT '[[' || string_agg(array_to_string(f.fields[:3] || (f.fields[4]::bigint + p_ms)::text || f.fields[5:], ','), '],[' ORDER BY e.n) || ']]'
          FROM unnest(string_to_array(btrim(l.entries, '[]'), '],[')) WITH ORDINALITY AS e (entry, n), string_to_array(e.entry, ',') AS f (fields))
      FROM unnest(p_entries) WITH ORDINALITY AS l (entries, n) ORDER BY l.n);
  SELECT json_agg(a.entry::jsonb || jsonb_build_object('agoMs', coalesce((a.entry ->> 'agoMs')::bigint, 0) + p_ms)) INTO o_log
    FROM json_array_elements(p_log) AS a (entry) WHERE a.entry ->> 'outcome' = 'delivered';
END
$$;
