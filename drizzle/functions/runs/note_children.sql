-- Records the outcomes of those runs that are children of fan-outs, and starts the next ones. Returns the fan-outs whose steps
-- end now. It doesn't touch their parents, so it costs the same for any number of inputs. It reads the outcomes from `runs`, and waits
-- for the fan-outs in the order of their ids.
CREATE OR REPLACE FUNCTION "millrace"."note_children"(p_ids bigint[]) RETURNS bigint[]
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
PLANNER (index_walk) AS $$
DECLARE
  v_group record;
  v_fan_out record;
  v_added record;
  v_ending bigint[];
BEGIN
  FOR v_group IN
    SELECT c.fan_out_id AS id, array_agg(c.child_id) AS children
      FROM (SELECT c.fan_out_id, c.child_id FROM "millrace"."fan_out_children" c WHERE c.child_id = ANY (p_ids) OFFSET 0) c
      GROUP BY c.fan_out_id ORDER BY c.fan_out_id
  LOOP
    SELECT f.all_settled, f.bytes > 16777216 AS is_full INTO v_fan_out FROM "millrace"."fan_outs" f WHERE f.id = v_group.id FOR UPDATE;
    CONTINUE WHEN NOT FOUND;
    WITH ended AS (
      SELECT c.ctid AS row, c.state AS was, r.state, r.result,
          CASE r.state WHEN 'failed' THEN r.error
            WHEN 'cancelled' THEN format('run %s was cancelled', u.id) || coalesce(': ' || r.error, '') END AS error
        FROM unnest(v_group.children) AS u (id)
        CROSS JOIN LATERAL (SELECT c.ctid, c.state FROM "millrace"."fan_out_children" c WHERE c.child_id = u.id OFFSET 0) c
        CROSS JOIN LATERAL (SELECT r.state, r.result, r.error FROM "millrace"."runs" r WHERE r.id = u.id OFFSET 0) r
        -- somebody may have retried one that had failed, or missed its deadline
        WHERE c.state = 'running' OR c.state IN ('failed', 'cancelled') AND r.state = 'succeeded'
    ), noted AS (
      UPDATE "millrace"."fan_out_children" c
        SET state = e.state, error = e.error, result = CASE WHEN NOT v_fan_out.is_full THEN e.result END,
            data = CASE WHEN e.state <> 'succeeded' THEN c.data END
        FROM ended e WHERE c.ctid = e.row
    )
    SELECT count(*) FILTER (WHERE e.state = 'succeeded') AS succeeded,
        count(*) FILTER (WHERE e.state = 'failed') - count(*) FILTER (WHERE e.was = 'failed') AS failed,
        count(*) FILTER (WHERE e.state = 'cancelled') - count(*) FILTER (WHERE e.was = 'cancelled') AS cancelled,
        -- what each takes at least in fan_out_outcome
        coalesce(sum(CASE WHEN e.state = 'succeeded' THEN coalesce(octet_length(e.result::text), 0) + 3
          WHEN v_fan_out.all_settled THEN octet_length(to_json(left(e.error, 100))::text) + 11 END), 0) AS bytes
      INTO v_added FROM ended e;
    IF "millrace"."advance_fan_out"(v_group.id, v_added.succeeded, v_added.failed, v_added.cancelled, v_added.bytes) THEN
      v_ending := v_ending || v_group.id;
    END IF;
  END LOOP;
  RETURN v_ending;
END
$$;
