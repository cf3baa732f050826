-- Calls continue_sequences before a session's first insert into a table that takes numbers, and mark_sequences when locks are
-- deleted. It is a trigger, so that no statement can forget it. send_messages does both for messages,
-- because it takes their ids before it inserts them.
CREATE OR REPLACE FUNCTION "millrace"."guard_sequences"() RETURNS trigger
LANGUAGE plpgsql VOLATILE SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
BEGIN
  IF TG_OP = 'INSERT' THEN
    PERFORM "millrace"."continue_sequences"(false);
  ELSE
    PERFORM "millrace"."mark_sequences"();
  END IF;
  RETURN NULL;
END
$$;

REVOKE ALL ON FUNCTION "millrace"."guard_sequences"() FROM PUBLIC;

-- tells the migrator which locks the block below needs
LOCK TABLE "millrace"."locks", "millrace"."deployments", "millrace"."streams", "millrace"."queues", "millrace"."fan_outs",
  "millrace"."attempts", "millrace"."successes", "millrace"."delivery_receipts", "millrace"."backlog" IN SHARE ROW EXCLUSIVE MODE;

DO $do$
DECLARE
  v_table text;
BEGIN
  FOREACH v_table IN ARRAY '{locks,deployments,streams,queues,fan_outs,attempts,successes,delivery_receipts,backlog}'::text[] LOOP
    EXECUTE pg_catalog.format($trigger$
      CREATE OR REPLACE TRIGGER continue_sequences BEFORE INSERT ON "millrace".%I FOR EACH STATEMENT
        WHEN (pg_catalog.current_setting(%L, true) IS DISTINCT FROM 'continued')
        EXECUTE FUNCTION "millrace"."guard_sequences"()
    $trigger$, v_table, pg_catalog.concat(pg_catalog.btrim('"millrace"', '"'), '.sequences'));
  END LOOP;
END $do$;

CREATE OR REPLACE TRIGGER mark_sequences AFTER DELETE ON "millrace"."locks" FOR EACH STATEMENT
  EXECUTE FUNCTION "millrace"."guard_sequences"();
