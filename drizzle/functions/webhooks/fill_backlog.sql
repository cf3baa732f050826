-- fill_backlog_2, for callers that have no horizons.
CREATE OR REPLACE FUNCTION "millrace"."fill_backlog"( p_stream_ids integer[], p_check_after interval, OUT o_more boolean, OUT o_held boolean )
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
BEGIN SELECT f.o_more, f.o_held INTO o_more, o_held FROM "millrace"."fill_backlog_2"(p_stream_ids, p_check_after, '{}') f; END
$$;
