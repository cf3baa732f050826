-- Says which processes can deliver to a webhook (W11). '': all of them, because its format is built in. Otherwise, those
-- whose code has this format of this stream. The indexes that claims read begin with it, so a claim never walks past
-- webhooks that wait for other code. src/postgres/schema/webhook-tables.ts has the same expression.
CREATE OR REPLACE FUNCTION "millrace"."format_key"(p_stream_id integer, p_format text) RETURNS text
LANGUAGE sql IMMUTABLE PARALLEL SAFE
RETURN CASE WHEN (p_format OPERATOR(pg_catalog.=) ANY (ARRAY['standard', 'raw', 'cloudevents', 'cloudevents-binary', 'mcp'])) THEN ''
  ELSE p_stream_id::text OPERATOR(pg_catalog.||) ' ' OPERATOR(pg_catalog.||) p_format END;
