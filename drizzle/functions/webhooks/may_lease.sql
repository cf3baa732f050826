-- False while a webhook is set aside, because Postgres refuses its outcomes or any change of its row (D6).
CREATE OR REPLACE FUNCTION "millrace"."may_lease"(p_id text) RETURNS boolean
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
  -- it writes what lease_webhooks does, because a constraint or a trigger may depend on any of it
  RETURN "millrace"."passes_alone"('webhook', p_id, $sql$UPDATE "millrace"."webhooks" w
    SET lease_token = gen_random_uuid(), lease_until = clock_timestamp() + interval '30 seconds', lease_version = w.lease_version + 1
    WHERE w.ctid = (SELECT l.ctid FROM "millrace"."webhooks" l WHERE l.id = $1 FOR UPDATE SKIP LOCKED)$sql$, NULL);
END
$$;
