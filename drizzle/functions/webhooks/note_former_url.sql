-- Keeps the URL that a webhook had before a change, because a receipt only has the version of its claim. It is a trigger, so that no
-- statement can forget it. The update has locked the webhook.
CREATE OR REPLACE FUNCTION "millrace"."note_former_url"() RETURNS trigger
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
  INSERT INTO "millrace"."former_urls" (webhook_id, last_version, url, replaced_at, lease_token)
    VALUES (OLD.id, OLD.lease_version, OLD.url, clock_timestamp(), OLD.lease_token) ON CONFLICT DO NOTHING;
  RETURN NULL;
END
$$;

CREATE OR REPLACE TRIGGER note_former_url AFTER UPDATE OF url ON "millrace"."webhooks" FOR EACH ROW
  WHEN (OLD.url OPERATOR(pg_catalog.<>) NEW.url) EXECUTE FUNCTION "millrace"."note_former_url"();
