-- Gives runs the ids that reserve_run_ids has drawn for their events, and returns p_ids with those. The caller has just sent the runs, with
-- their trigger locked, so nobody else knows their ids. The arrays are parallel; a null id is skipped.
--
-- A run stays at the end of its key if a later one has started, which would otherwise lose its turn when it waits.
CREATE OR REPLACE FUNCTION "millrace"."use_reserved_ids"(
  p_queue_id integer,
  p_reserved jsonb,
  p_ids bigint[],
  p_offsets bigint[],
  p_are_early boolean
) RETURNS bigint[]
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
PLANNER (index_walk) AS $$
DECLARE
  -- a copy, or each use would decompress it
  v_reserved CONSTANT jsonb := p_reserved || '{}';
  v_id bigint;
  v_key text;
BEGIN
  FOR i IN 1..cardinality(p_ids) LOOP
    v_id := v_reserved -> p_offsets[i]::text ->> CASE WHEN p_are_early THEN 0 ELSE 1 END;
    CONTINUE WHEN (v_id < p_ids[i]) IS NOT TRUE;
    UPDATE "millrace"."messages" m SET id = v_id
      WHERE m.id = p_ids[i]
        -- after a rename and its revert, an event can get a second early run
        AND (SELECT r.id FROM "millrace"."runs" r WHERE r.id = v_id) IS NULL
        AND NOT EXISTS (
          SELECT FROM "millrace"."head_of_key"(p_queue_id, m.key) h JOIN "millrace"."messages" o ON o.id = h.o_id
            WHERE o.id > v_id AND o.headers ->> 'millrace-undecided' IS NULL
              AND "millrace"."has_started"(o.attempts, o.lapses, o.last_error, o.headers) OFFSET 0);
    CONTINUE WHEN NOT FOUND;
    UPDATE "millrace"."runs" r SET id = v_id WHERE r.id = p_ids[i] RETURNING "millrace"."stored_dedupe_key"(r.dedupe_key, r.tenant) INTO v_key;
    UPDATE "millrace"."dedupe_keys" k SET message_id = v_id WHERE k.queue_id = p_queue_id AND k.key = v_key;
    p_ids[i] := v_id;
  END LOOP;
  RETURN p_ids;
END
$$;
