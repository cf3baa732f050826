-- The retention of a stream, with the fields that the API has.
CREATE OR REPLACE FUNCTION "millrace"."retention_of"(p_stream_id integer) RETURNS jsonb
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
  RETURN (SELECT jsonb_build_object('ageMs', s.retain_age_ms, 'count', s.retain_count,
      'keepUnread', CASE WHEN s.keep_unread THEN true WHEN s.drops_unread THEN false END)
    FROM "millrace"."streams" s WHERE s.id = p_stream_id);
END
$$;
