-- The step of write_outcomes that adds a disabling to the history. The webhooks p_ids are locked, and already written.
CREATE OR REPLACE FUNCTION "millrace"."audit_disabled"(p_ids text[]) RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
PLANNER (index_walk) AS $$
BEGIN
  PERFORM "millrace"."audit_webhooks"('webhook.updated', '{"kind":"system","name":null,"isCustomer":false}', '{state}',
      array_agg(w.id), array_agg(w.stream_id), array_agg(w.tenant), NULL)
    FROM unnest(p_ids) AS c (id)
    CROSS JOIN LATERAL (SELECT w.id, w.stream_id, w.tenant FROM "millrace"."webhooks" w WHERE w.id = c.id OFFSET 0) w;
END
$$;
