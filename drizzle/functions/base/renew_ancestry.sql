-- Keeps `ancestry` in step with the installation row. It is a trigger, so that it covers every change of that row, also one by hand.
--
-- Adopting takes over all rows, wherever they came from. Removing the installation row only forgets what was created
-- here, so a copy that gets a new one is still a copy.
CREATE OR REPLACE FUNCTION "millrace"."renew_ancestry"() RETURNS trigger
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
  IF TG_OP = 'UPDATE' THEN
    DELETE FROM "millrace"."ancestry" a WHERE a.installation_id <> NEW.id;
    INSERT INTO "millrace"."ancestry" (installation_id, database_identity) VALUES (NEW.id, "millrace"."database_identity"())
      ON CONFLICT (installation_id) DO UPDATE SET database_identity = excluded.database_identity, table_oid = excluded.table_oid;
  ELSE
    DELETE FROM "millrace"."ancestry" a WHERE a.database_identity = "millrace"."database_identity"();
  END IF;
  RETURN NULL;
END
$$;
CREATE OR REPLACE TRIGGER renew_ancestry AFTER UPDATE OF id ON "millrace"."installation" FOR EACH ROW
  EXECUTE FUNCTION "millrace"."renew_ancestry"();
CREATE OR REPLACE TRIGGER forget_ancestry AFTER DELETE OR TRUNCATE ON "millrace"."installation" FOR EACH STATEMENT
  EXECUTE FUNCTION "millrace"."renew_ancestry"();
