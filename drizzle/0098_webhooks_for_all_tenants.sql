-- Compatible with processes that know 0097_older_grants.
ALTER TABLE "millrace"."webhooks" ADD COLUMN "all_tenants" boolean DEFAULT false;
