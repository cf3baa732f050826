-- Names this run of this server, and the database. A transaction's id means nothing to another run, and a notification stays in
-- its database.
CREATE OR REPLACE FUNCTION "millrace"."server_run"() RETURNS text
LANGUAGE sql STABLE
RETURN pg_catalog.concat(pg_catalog.date_part('epoch', pg_catalog.pg_postmaster_start_time())::bigint, pg_catalog.current_database());
