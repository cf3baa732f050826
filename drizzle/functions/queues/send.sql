-- Sends messages outside a transaction, in one round trip: send, COMMIT, and only then wake. See `publish` for the
-- reason. Inside a transaction, this raises 2D000: call `send_messages` and `wake_queue` instead.
CREATE OR REPLACE PROCEDURE "millrace"."send"(
  p_queue text,
  p_data text[],
  p_types text[],
  p_keys text[],
  p_headers text[],
  p_priorities bigint[],
  p_delays_ms bigint[],
  p_times text[],
  p_max_attempts bigint[],
  p_lease_ms bigint[],
  p_backoff_base_ms bigint[],
  p_backoff_max_ms bigint[],
  p_backoff_factors double precision[],
  p_dedupe_keys text[],
  p_dedupe_windows_ms bigint[],
  p_dedupe_modes text[],
  INOUT o_queue_id integer DEFAULT NULL,
  INOUT o_ids bigint[] DEFAULT NULL,
  INOUT o_sent bigint[] DEFAULT NULL
)
LANGUAGE plpgsql AS $$
DECLARE
  v_lock_timeout CONSTANT pg_catalog.text := pg_catalog.current_setting('lock_timeout');
  v_called_at CONSTANT pg_catalog.text := pg_catalog.current_setting('millrace.called_at', true);
BEGIN
  IF pg_catalog.current_setting('transaction_isolation') OPERATOR(pg_catalog.<>) 'read committed' THEN
    COMMIT;
    SET TRANSACTION ISOLATION LEVEL READ COMMITTED;
  END IF;
  IF "millrace"."announce_wake"('queue', p_queue) THEN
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
  IF v_called_at OPERATOR(pg_catalog.<>) '' THEN
    PERFORM pg_catalog.set_config('millrace.called_at', v_called_at, true);
  END IF;
  SELECT s.o_queue_id, s.o_ids, s.o_sent INTO o_queue_id, o_ids, o_sent
    FROM "millrace"."send_messages"(p_queue, p_data, p_types, p_keys, p_headers, p_priorities, p_delays_ms,
      p_times, p_max_attempts, p_lease_ms, p_backoff_base_ms, p_backoff_max_ms, p_backoff_factors,
      p_dedupe_keys, p_dedupe_windows_ms, p_dedupe_modes) s;
  SET LOCAL lock_timeout TO DEFAULT;
  COMMIT AND CHAIN;
  -- Also if there are only duplicates, because the call that sent them may have ended before this.
  IF pg_catalog.cardinality(o_ids) OPERATOR(pg_catalog.>) 0 THEN
    SET LOCAL synchronous_commit = off;
    PERFORM "millrace"."wake_queue"(o_queue_id);
  END IF;
END
$$;
