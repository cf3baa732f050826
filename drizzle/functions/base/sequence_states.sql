-- The sequences that continue_sequences protects. o_last is the last number that each has given out here, o_highest the
-- highest that the tables know of, and o_gap how far it jumps. Without p_scan, o_highest only comes from sequence_marks.
--
-- Offsets have their own rules: see continue_offsets. The ids of queued_changes never outlive their transaction.
CREATE OR REPLACE FUNCTION "millrace"."sequence_states"(p_scan boolean)
RETURNS TABLE (o_name text, o_last bigint, o_highest bigint, o_gap bigint)
LANGUAGE plpgsql VOLATILE SECURITY DEFINER SET search_path = pg_catalog, pg_temp
PLANNER (no_jit) AS $$
BEGIN
  FOR o_name, o_gap IN VALUES
    ('messages_id_seq', 1000000), ('lock_fence', 1000000), ('attempts_id_seq', 1000000), ('fan_outs_id_seq', 1000000),
    ('backlog_id_seq', 1000000),
    -- these only have 31 bits
    ('streams_id_seq', 10000), ('queues_id_seq', 10000), ('deployments_id_seq', 10000)
  LOOP
    o_highest := coalesce((SELECT k.reached FROM "millrace"."sequence_marks" k WHERE k.name = o_name), 0);
    IF p_scan THEN
      o_highest := greatest(o_highest, "millrace"."highest_number"(o_name));
    END IF;
    -- after the tables, so that a number that is taken meanwhile doesn't make the sequence look behind
    EXECUTE format('SELECT s.last_value - (NOT s.is_called)::integer FROM "millrace".%I s', o_name) INTO o_last;
    RETURN NEXT;
  END LOOP;
END
$$;

REVOKE ALL ON FUNCTION "millrace"."sequence_states"(boolean) FROM PUBLIC;
