-- Whether a webhook with this `offset` and `settled` is past an event: it has sent it, left it out, or written a row for it.
CREATE OR REPLACE FUNCTION "millrace"."is_past"(p_event bigint, p_offset bigint, p_settled jsonb) RETURNS boolean
LANGUAGE plpgsql IMMUTABLE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
  RETURN (p_event <= p_offset OR p_settled -> 'done' @> to_jsonb(p_event)
    OR (p_event <= (p_settled ->> 'to')::bigint AND NOT p_settled -> 'open' @> to_jsonb(p_event))) IS TRUE;
END
$$;
