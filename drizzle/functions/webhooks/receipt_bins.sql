-- The five bins of `delivery_receipts` that can have an event. write_receipts puts a row into the smallest bin that has all its
-- entries, so a look-up reads only the few rows near the event, however long the history is.
CREATE OR REPLACE FUNCTION "millrace"."receipt_bins"(p_offset bigint) RETURNS bigint[]
LANGUAGE sql IMMUTABLE PARALLEL SAFE
RETURN ARRAY[p_offset, p_offset OPERATOR(pg_catalog.|) 15::bigint, p_offset OPERATOR(pg_catalog.|) 255::bigint,
  p_offset OPERATOR(pg_catalog.|) 4095::bigint, p_offset OPERATOR(pg_catalog.|) 65535::bigint];
