-- Publishes outside a transaction, in one round trip: append, COMMIT, and only then notify. A commit with a
-- notification takes a global lock, which would otherwise be held while the data is written to disk. The second
-- commit doesn't wait for the disk, because a notification doesn't survive a server crash anyway. Inside a
-- transaction, this raises 2D000: call `append` and `wake_stream` instead.
--
-- Whatever the session's defaults are, the events are written at READ COMMITTED, and their commit waits for the disk.
CREATE OR REPLACE PROCEDURE "millrace"."publish"(
  p_stream text,
  p_types text[],
  p_keys text[],
  p_data text[],
  p_headers text[],
  p_idempotency_key text,
  p_content_hash text,
  INOUT o_stream_id integer DEFAULT NULL,
  INOUT o_offsets bigint[] DEFAULT NULL,
  INOUT o_replayed boolean DEFAULT NULL,
  p_tenants text[] DEFAULT NULL,
  p_catalogue text DEFAULT NULL
)
LANGUAGE plpgsql AS $$
DECLARE
  v_lock_timeout CONSTANT pg_catalog.text := pg_catalog.current_setting('lock_timeout');
BEGIN
  IF pg_catalog.current_setting('transaction_isolation') OPERATOR(pg_catalog.<>) 'read committed' THEN
    COMMIT;
    SET TRANSACTION ISOLATION LEVEL READ COMMITTED;
  END IF;
  IF "millrace"."announce_wake"('stream', p_stream) THEN
    SET LOCAL synchronous_commit = off;
    SET LOCAL lock_timeout TO DEFAULT;
    COMMIT AND CHAIN;
  END IF;
  IF pg_catalog.current_setting('synchronous_commit') OPERATOR(pg_catalog.=) 'off' THEN
    SET LOCAL synchronous_commit = on;
  END IF;
  -- The call's arguments may have set it for the transaction, which a commit above has ended. It never applies to a commit.
  IF pg_catalog.current_setting('lock_timeout') OPERATOR(pg_catalog.<>) v_lock_timeout THEN
    PERFORM pg_catalog.set_config('lock_timeout', v_lock_timeout, true);
  END IF;
  SELECT a.o_stream_id, a.o_offsets, a.o_replayed INTO o_stream_id, o_offsets, o_replayed
    FROM "millrace"."append"(p_stream, p_types, p_keys, p_data, p_headers, p_idempotency_key, p_content_hash,
      p_tenants, p_catalogue) a;
  SET LOCAL lock_timeout TO DEFAULT;
  COMMIT AND CHAIN;
  IF o_offsets IS NULL THEN
    RETURN;
  END IF;
  -- Also for a repeated call, because the first one may have ended before this.
  SET LOCAL synchronous_commit = off;
  PERFORM "millrace"."wake_stream"(o_stream_id);
END
$$;
