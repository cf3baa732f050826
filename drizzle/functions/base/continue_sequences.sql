-- The part of continue_offsets for all other sequences (D1): if the server has a history that the installation doesn't
-- know yet, each jumps. Every session calls this before it takes its first number. With p_repair, a sequence that is behind
-- its tables jumps too, whatever the history.
--
-- It often runs in a user's transaction, which may stay open or roll back. So it writes no row and keeps no lock. The
-- sequence continued_history says which change of the history was dealt with, because a rollback doesn't undo setval.
CREATE OR REPLACE FUNCTION "millrace"."continue_sequences"(p_repair boolean) RETURNS void
LANGUAGE plpgsql VOLATILE SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  v_history text := "millrace"."server_history"();
  -- null: the history is known
  v_change bigint := (
    SELECT hashtextextended(concat_ws(' ', i.server_history, i.gap_through, v_history), 0) & 9223372036854775807
      FROM "millrace"."installation" i WHERE i.server_history <> v_history);
  v_done regclass := '"millrace"."continued_history"';
  v_is_new boolean;
BEGIN
  IF p_repair OR v_change <> coalesce(pg_sequence_last_value(v_done), 0) THEN
    BEGIN
      PERFORM pg_advisory_xact_lock(hashtextextended('"millrace".continued_history', 0));
      v_is_new := v_change <> coalesce(pg_sequence_last_value(v_done), 0);
      PERFORM setval(q.seqrelid, least(greatest(s.o_last, s.o_highest) + s.o_gap, q.seqmax))
        FROM "millrace"."sequence_states"(true) s
        JOIN pg_sequence q ON q.seqrelid = format('"millrace".%I', s.o_name)::regclass::oid
        WHERE s.o_highest > s.o_last OR v_is_new;
      IF v_is_new THEN
        PERFORM setval(v_done, v_change);
      END IF;
      -- rolling this block back releases its locks
      RAISE SQLSTATE 'MR000';
    EXCEPTION WHEN SQLSTATE 'MR000' THEN NULL;
    END;
  END IF;
  PERFORM set_config(btrim('"millrace"', '"') || '.sequences', 'continued', false);
END
$$;

REVOKE ALL ON FUNCTION "millrace"."continue_sequences"(boolean) FROM PUBLIC;
