-- The first key of a stream's advisory locks. XOR guarantees that the streams of a schema have different keys. The
-- hash separates schemas, and other programs that use advisory locks with two keys.
CREATE OR REPLACE FUNCTION "millrace"."stream_lock_key"(p_stream_id integer) RETURNS integer
LANGUAGE sql IMMUTABLE PARALLEL SAFE
RETURN pg_catalog.hashtext('"millrace"') OPERATOR(pg_catalog.#) p_stream_id;
