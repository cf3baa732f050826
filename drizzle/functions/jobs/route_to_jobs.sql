-- route_to_jobs_2, for callers that have no use for its horizons.
CREATE OR REPLACE FUNCTION "millrace"."route_to_jobs"(OUT o_routed integer, OUT o_more boolean, OUT o_held boolean)
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
BEGIN SELECT r.o_routed, r.o_more, r.o_held INTO o_routed, o_more, o_held FROM "millrace"."route_to_jobs_2"() r; END
$$;
