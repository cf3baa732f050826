-- Whether an event is among those that a job selects on a stream with a source or a watched table (I4). Stored sources
-- have no handle, so one that was pointed at the stream of a declared source of its provider counts as that source. A
-- tenant's source never does: the customer has its secret, and can sign any event.
--
-- @param p_from `from` of a StoredJob's trigger: the types for each origin; an entry without an origin takes any
CREATE OR REPLACE FUNCTION "millrace"."is_from"(p_from jsonb, p_origin text, p_type text, p_headers json) RETURNS boolean
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
  -- Earlier releases stored no origin. Their events count if they look as a table or a source wrote them.
  IF p_origin = 'unknown' THEN
    p_origin := CASE WHEN p_headers IS NULL THEN 'table'
      WHEN p_headers ->> 'source-id' IS NOT NULL THEN 'source:' || (p_headers ->> 'source') END;
  END IF;
  RETURN EXISTS (
    SELECT FROM jsonb_to_recordset(p_from) AS f (origin text, exact text[], patterns text[])
      WHERE (f.exact IS NULL OR p_type = ANY (f.exact) OR p_type LIKE ANY (f.patterns))
        AND (f.origin IS NULL OR f.origin = p_origin OR EXISTS (
          SELECT FROM "millrace"."sources" stored JOIN "millrace"."sources" own USING (provider, stream)
            WHERE stored.name = substr(p_origin, 8) AND stored.sealed IS NOT NULL AND stored.tenant IS NULL
              AND own.name = substr(f.origin, 8))));
END
$$;
