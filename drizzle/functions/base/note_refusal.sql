-- Sets an item aside that Postgres has refused (D6), and returns for how many milliseconds: as long as its trouble has lasted, up
-- to an hour. After two minutes in which it was due and wasn't refused, a refusal counts as new trouble.
CREATE OR REPLACE FUNCTION "millrace"."note_refusal"(p_kind text, p_name text, p_state text, p_table text, p_constraint text) RETURNS integer
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  v_now CONSTANT timestamptz := clock_timestamp();
  v_since CONSTANT timestamptz := coalesce((
    SELECT a.since FROM "millrace"."set_aside" a WHERE a.kind = p_kind AND a.name = p_name AND a.retry_at > v_now - interval '2 minutes'), v_now);
  v_gap CONSTANT interval := least(greatest(v_now - v_since, interval '0.25 seconds'), interval '1 hour');
BEGIN
  DELETE FROM "millrace"."set_aside" a WHERE (a.kind, a.name) IN (
    SELECT o.kind, o.name FROM "millrace"."set_aside" o WHERE o.retry_at < v_now - interval '24 hours' FOR UPDATE SKIP LOCKED);
  INSERT INTO "millrace"."set_aside" (kind, name, since, refused_at, retry_at, sql_state, table_name, constraint_name)
    VALUES (p_kind, p_name, v_since, v_now, v_now + v_gap, p_state, nullif(p_table, ''), nullif(p_constraint, ''))
    ON CONFLICT (kind, name) DO UPDATE SET since = v_since, refused_at = v_now, retry_at = excluded.retry_at,
      sql_state = p_state, table_name = excluded.table_name, constraint_name = excluded.constraint_name;
  RETURN ceil(extract(epoch FROM v_gap) * 1000);
END
$$;
