-- Compatible with processes that know 0097_older_grants.
-- Folded from 0098_safe_defaults_and_receipts.
-- Folded from 0098_safe_defaults.
ALTER TABLE "millrace"."webhooks" ADD COLUMN "all_tenants" boolean DEFAULT false;
--> statement-breakpoint
ALTER TABLE "millrace"."api_keys" ADD COLUMN "streams" text[];
--> statement-breakpoint
ALTER TABLE "millrace"."api_keys" ADD COLUMN "revision" integer;
--> statement-breakpoint
ALTER TABLE "millrace"."workers" ADD COLUMN "refusal" text;
--> statement-breakpoint
-- A default fills the rows that exist, without writing them. A dedupe key lasts up to 30 days, and sweep_queues gives their tenant
-- to the keys that last longer.
ALTER TABLE "millrace"."queues" ADD COLUMN "shared_keys_until" timestamp with time zone DEFAULT pg_catalog.now() + interval '768 hours';
--> statement-breakpoint
ALTER TABLE "millrace"."queues" ALTER COLUMN "shared_keys_until" DROP DEFAULT;
--> statement-breakpoint
-- An idempotency key lasts 24 hours.
ALTER TABLE "millrace"."streams" ADD COLUMN "shared_keys_until" timestamp with time zone DEFAULT pg_catalog.now() + interval '25 hours';
--> statement-breakpoint
ALTER TABLE "millrace"."streams" ALTER COLUMN "shared_keys_until" DROP DEFAULT;
--> statement-breakpoint
ALTER TABLE "millrace"."receipts" ALTER COLUMN "moves" SET DEFAULT false;
