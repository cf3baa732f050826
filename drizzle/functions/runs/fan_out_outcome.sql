-- The result and the error with which the step of a fan-out ends. src/work/steps/call-many.ts reads them.
CREATE OR REPLACE FUNCTION "millrace"."fan_out_outcome"(p_id bigint, OUT o_result json, OUT o_error text)
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp
PLANNER (index_walk) AS $$
DECLARE
  v_fan_out record;
BEGIN
  SELECT f.bytes, f.failed + f.cancelled > 0 AND NOT f.all_settled AS has_failed INTO v_fan_out FROM "millrace"."fan_outs" f WHERE f.id = p_id;
  IF v_fan_out.bytes > 16777216 THEN
    o_result := 'null';
    o_error := 'the sum of all results is over the limit of 16777216 bytes. Let the called job store its result, and return an id';
  ELSIF v_fan_out.has_failed THEN
    SELECT c.result, format('inputs[%s]: %s', c.index, c.error) INTO o_result, o_error
      FROM unnest('{failed,cancelled}'::text[]) AS u (state) CROSS JOIN LATERAL (
        SELECT * FROM "millrace"."fan_out_children" c WHERE c.state = u.state AND c.fan_out_id = p_id ORDER BY c.index LIMIT 1) c
      LIMIT 1;
  ELSE
    -- Failures are shortened once they have used their room, so that every child may fail.
    SELECT '[' || string_agg(CASE WHEN c.state = 'succeeded' THEN concat('[', c.result, ']')
          WHEN c.used <= least(4194304, (16777216 - v_fan_out.bytes) / 2)
            THEN concat('{"error":', to_json(c.error), ',"cause":' || c.result::text, '}')
          ELSE concat('{"error":', to_json("millrace"."cut_text"(c.error, 100)), '}') END, ',' ORDER BY c.index) || ']'
      INTO o_result
      FROM (
        SELECT c.index, c.state, c.result, c.error,
            sum(octet_length(to_json(c.error)::text) + coalesce(octet_length(c.result::text) + 9, 0))
              OVER (ORDER BY c.index ROWS UNBOUNDED PRECEDING) AS used
          FROM "millrace"."fan_out_children" c WHERE c.fan_out_id = p_id) c;
  END IF;
END
$$;
