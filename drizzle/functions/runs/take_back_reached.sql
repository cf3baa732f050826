-- A retry by hand takes positions of steps back, and other steps get them. So what park_run has noted must not lie beyond the last one,
-- or new code would count as a replay (R10). The caller has inserted the messages of these runs in this transaction.
CREATE OR REPLACE FUNCTION "millrace"."take_back_reached"(p_ids bigint[]) RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
PLANNER (index_walk) AS $$
BEGIN
  UPDATE "millrace"."messages" m
    SET headers = (m.headers::jsonb || jsonb_build_object('millrace-reached', (SELECT l.o_position::text FROM "millrace"."last_step"(m.id) l)))::json
    WHERE m.id = ANY (p_ids) AND (m.headers ->> 'millrace-reached')::integer > (SELECT l.o_position FROM "millrace"."last_step"(m.id) l);
END
$$;
