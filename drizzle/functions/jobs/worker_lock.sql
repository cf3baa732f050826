-- The advisory lock of a row in `workers`. A process holds it on its LISTEN session, so Postgres releases it when the process
-- is gone. A drain holds it while it writes the row.
CREATE OR REPLACE FUNCTION "millrace"."worker_lock"(p_name text) RETURNS bigint
LANGUAGE sql IMMUTABLE PARALLEL SAFE
RETURN pg_catalog.hashtextextended('"millrace"' OPERATOR(pg_catalog.||) 'worker:' OPERATOR(pg_catalog.||) p_name, 0);
