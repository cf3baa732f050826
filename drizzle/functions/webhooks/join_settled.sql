-- Joins two values of `webhooks.settled` into one that has the events of both, for a webhook at p_offset. Null: it has none beyond that.
CREATE OR REPLACE FUNCTION "millrace"."join_settled"(p_offset bigint, p_one jsonb, p_other jsonb) RETURNS json
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  v_to CONSTANT bigint := greatest((p_one ->> 'to')::bigint, (p_other ->> 'to')::bigint, 0);
  v_open CONSTANT bigint[] := ARRAY(
    SELECT DISTINCT o::bigint FROM jsonb_array_elements(coalesce(p_one -> 'open', '[]') || coalesce(p_other -> 'open', '[]')) AS o
      WHERE NOT "millrace"."is_past"(o::bigint, p_offset, p_one) AND NOT "millrace"."is_past"(o::bigint, p_offset, p_other) ORDER BY 1);
  v_done CONSTANT bigint[] := ARRAY(
    SELECT DISTINCT o::bigint FROM jsonb_array_elements(coalesce(p_one -> 'done', '[]') || coalesce(p_other -> 'done', '[]')) AS o
      WHERE o::bigint > greatest(p_offset, v_to) ORDER BY 1);
BEGIN
  RETURN CASE WHEN v_to > p_offset OR v_done <> '{}' THEN json_build_object('to', v_to, 'open', v_open, 'done', v_done) END;
END
$$;
