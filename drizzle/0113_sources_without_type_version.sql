-- Compatible with processes that know 0097_older_grants.
-- 0.9.0 reads this column, and gives a source with 1 the old event types. Nothing writes it any more, so every source needs 2.
-- Replacing the column does that without scanning the table.
ALTER TABLE "millrace"."sources" DROP "type_version", ADD "type_version" integer DEFAULT 2 NOT NULL;
