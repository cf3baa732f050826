-- Compatible with processes that know 0097_older_grants.
DROP FUNCTION "millrace"."find_work";
--> statement-breakpoint
DROP FUNCTION "millrace"."flush_outcomes";
