-- find_work_2 for 0.7.0 and 0.8.0, which list their formats among the ids of their keys.
CREATE OR REPLACE FUNCTION "millrace"."find_work"(p_request json, OUT o_facts text, OUT o_webhooks text, OUT o_pages text)
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
  SELECT f.o_facts, "millrace"."with_saturating_count"(f.o_webhooks), f.o_pages INTO o_facts, o_webhooks, o_pages
    FROM "millrace"."find_work_2"((p_request::jsonb || jsonb_build_object('formatKeys', p_request -> 'keyIds'))::json) f;
END
$$;
