-- The advisory lock that keeps a run's lease from ending while a step commits at REPEATABLE READ or SERIALIZABLE (R2, R5).
-- Such a transaction can't lock the message, which has changed since its snapshot.
--
-- It shares this lock instead (commit_step). Only then does its worker check the lease, from outside (confirm_lease).
-- Whoever ends a lease holds this lock alone, until commit (await_commits, release_due). So either the check sees that the
-- lease has ended, or the step commits first. Parking and acknowledging need no lock: they follow the step's outcome.
CREATE OR REPLACE FUNCTION "millrace"."run_lock"(p_id bigint) RETURNS bigint
LANGUAGE sql IMMUTABLE PARALLEL SAFE
RETURN pg_catalog.hashtextextended('"millrace"' OPERATOR(pg_catalog.||) 'run:' OPERATOR(pg_catalog.||) p_id::text, 0);
