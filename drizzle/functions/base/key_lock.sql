-- The advisory lock of a key in a queue. It keeps messages with the same key in order.
--
-- These messages are processed one after the other, by id. If a claim finds one that has to wait, it marks it as
-- `blocked`, which removes it from the index that claims use (admit_in_key_order). When a message is settled,
-- buried or returned, the next one with its key is released (release_keys).
--
-- Both happen with the key's lock, which is held until commit. A claim only tries to get the lock, and skips a key that somebody else
-- is working on. Settling waits for it: see docs/contributing/locks.md.
--
-- This is always true: while no message of a key is leased, the first one isn't blocked. With a key_concurrency above 1,
-- admit_beside_others has another rule.
--
-- Keys are never empty and have no control characters, so '' and names that begin with a line break serve for other locks.
CREATE OR REPLACE FUNCTION "millrace"."key_lock"(p_queue_id integer, p_key text) RETURNS bigint
LANGUAGE sql IMMUTABLE PARALLEL SAFE
RETURN pg_catalog.hashtextextended(
  '"millrace"' OPERATOR(pg_catalog.||) p_queue_id::text OPERATOR(pg_catalog.||) ':' OPERATOR(pg_catalog.||) p_key, 0);
