-- A delivery with its last answer in the row itself, because a saved delivery can outlast its attempts.
CREATE OR REPLACE FUNCTION "millrace"."with_answer"(p_delivery json) RETURNS json
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
  IF p_delivery ->> 'answer_attempt_id' IS NULL THEN
    RETURN p_delivery;
  END IF;
  RETURN (p_delivery::jsonb || jsonb_build_object('answer_attempt_id', NULL, 'last_answer',
    (SELECT a.answer FROM "millrace"."attempts" a WHERE a.id = (p_delivery ->> 'answer_attempt_id')::bigint)))::json;
END
$$;
