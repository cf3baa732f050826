-- How many webhooks a customer may have, and how many count against that. With the tenant's own limit, those are its webhooks on all
-- streams, because its keys can use any stream. Otherwise the limit is p_default, for each stream. Agents' subscriptions have their own.
--
-- p_hold is that of count_webhooks. Everything else is read after its wait.
CREATE OR REPLACE FUNCTION "millrace"."webhook_quota"(
  p_stream_id integer,
  p_tenant text,
  p_default integer,
  p_hold boolean,
  OUT o_max integer,
  OUT o_used integer
)
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
PLANNER (index_walk) AS $$
BEGIN
  o_used := "millrace"."count_webhooks"(p_stream_id, p_tenant, NULL, p_hold);
  o_max := (SELECT t.max_webhooks FROM "millrace"."tenants" t WHERE t.name = p_tenant);
  IF o_max IS NOT NULL THEN
    o_used := (SELECT count(*) FROM "millrace"."webhooks_of_tenants"(ARRAY[p_tenant]) o
      WHERE (SELECT w.owner IS NULL FROM "millrace"."webhooks" w WHERE w.id = o.o_id));
  ELSE
    o_max := p_default;
  END IF;
END
$$;
