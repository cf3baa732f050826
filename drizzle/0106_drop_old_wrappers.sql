-- Compatible with processes that know 0097_older_grants.
-- Without drizzle/functions/legacy/write_webhooks.sql
DROP FUNCTION "millrace"."write_webhooks";
--> statement-breakpoint
-- Without drizzle/functions/legacy/flush_outcomes.sql
DROP FUNCTION "millrace"."flush_outcomes";
--> statement-breakpoint
-- Without drizzle/functions/legacy/suspend_tenant.sql
DROP FUNCTION "millrace"."suspend_tenant";
--> statement-breakpoint
-- Without drizzle/functions/legacy/find_work.sql
DROP FUNCTION "millrace"."find_work";
--> statement-breakpoint
-- Without drizzle/functions/base/storable_json.sql
DROP FUNCTION "millrace"."storable_json";
--> statement-breakpoint
-- Without drizzle/functions/legacy/claim_webhooks_and_events.sql
DROP FUNCTION "millrace"."claim_webhooks_and_events";
--> statement-breakpoint
-- Without drizzle/functions/legacy/known_formats.sql
DROP FUNCTION "millrace"."known_formats";
--> statement-breakpoint
-- Without drizzle/functions/legacy/wake_for_formats.sql
DROP FUNCTION "millrace"."wake_for_formats";
--> statement-breakpoint
-- Without drizzle/functions/legacy/units_to_promote.sql
DROP FUNCTION "millrace"."units_to_promote";
--> statement-breakpoint
-- Without drizzle/functions/legacy/claim_backlog_2.sql
DROP FUNCTION "millrace"."claim_backlog_2";
--> statement-breakpoint
-- Without drizzle/functions/legacy/plan_tries.sql
DROP FUNCTION "millrace"."plan_tries";
--> statement-breakpoint
-- Without drizzle/functions/legacy/audit_webhooks.sql
DROP FUNCTION "millrace"."audit_webhooks";
--> statement-breakpoint
-- Without drizzle/functions/legacy/follow_recoveries.sql
DROP FUNCTION "millrace"."follow_recoveries";
--> statement-breakpoint
-- Without drizzle/functions/legacy/claim_webhooks_for_news.sql
DROP FUNCTION "millrace"."claim_webhooks_for_news";
--> statement-breakpoint
-- Without drizzle/functions/events/key_comparison.sql
DROP FUNCTION "millrace"."key_comparison";
--> statement-breakpoint
-- Without drizzle/functions/legacy/end_single_tries.sql
DROP FUNCTION "millrace"."end_single_tries";
--> statement-breakpoint
-- Without drizzle/functions/legacy/with_saturating_count.sql
DROP FUNCTION "millrace"."with_saturating_count";
--> statement-breakpoint
-- Without drizzle/functions/legacy/named_flags.sql
DROP FUNCTION "millrace"."named_flags";
