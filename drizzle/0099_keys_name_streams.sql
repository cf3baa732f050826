-- Compatible with processes that know 0097_older_grants.
ALTER TABLE "millrace"."api_keys" ADD COLUMN "streams" text[];
--> statement-breakpoint
ALTER TABLE "millrace"."api_keys" ADD COLUMN "revision" integer;
