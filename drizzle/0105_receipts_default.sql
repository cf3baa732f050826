-- Compatible with processes that know 0097_older_grants.
ALTER TABLE "millrace"."receipts" ALTER COLUMN "moves" SET DEFAULT false;
