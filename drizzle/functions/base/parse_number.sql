-- Reads a JSON number as JavaScript does. Where a cast would fail, a huge number is infinite, and a tiny one is zero.
CREATE OR REPLACE FUNCTION "millrace"."parse_number"(p_text text) RETURNS double precision
LANGUAGE plpgsql IMMUTABLE STRICT SET search_path = pg_catalog, pg_temp AS $$
BEGIN
  RETURN p_text::double precision;
EXCEPTION WHEN numeric_value_out_of_range THEN
  -- the parts: the sign, the digits before the point, the zeros after "0.", and the exponent's sign and first digits
  RETURN (
    SELECT CASE WHEN coalesce(length(p[2]), -length(p[3])) + coalesce((p[4] || p[5])::bigint, 0) > 0
        THEN (p[1] || 'Infinity')::double precision ELSE 0 END
      FROM regexp_match(p_text, '(-?)(?:([1-9][0-9]*)|0[.](0*))[.0-9]*(?:[eE]([-+]?)0*([0-9]{1,12}))?') AS p);
END
$$;
