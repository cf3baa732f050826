-- The error of a called run that is cancelled because it is behind p_first in an ordered key, which waits for it (J12).
CREATE OR REPLACE FUNCTION "millrace"."circular_reason"(p_first bigint) RETURNS text
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
  SELECT format(
    'it can never start: its key puts it behind run %s, which waits for it. Call it with another key, or give its job keyOrder: false', p_first)
$$;
