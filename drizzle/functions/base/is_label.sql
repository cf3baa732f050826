-- The rule of `assertLabel` in src/base/names/labels.ts. Null for null.
CREATE OR REPLACE FUNCTION "millrace"."is_label"(p_text text, p_max_length integer) RETURNS boolean
LANGUAGE sql IMMUTABLE AS $$
  SELECT pg_catalog.length(p_text) OPERATOR(pg_catalog.<=) p_max_length
    AND p_text COLLATE pg_catalog."C" OPERATOR(pg_catalog.!~) E'^$|[\\x01-\\x1f\\x7f]'
$$;
