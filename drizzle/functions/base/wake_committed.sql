-- Wakes for the writes of a burst that have committed, or whose server has gone: see src/postgres/db/burst-wakes.ts. Returns
-- JSON: the server_run, and the positions (from 1) of the writes whose transactions have ended.
--
-- @param p_writes a list of objects with the write's server_run as `server`, its transaction's `id`, and the wake's `subject`
-- @param p_payloads a list of further notifications
CREATE OR REPLACE FUNCTION "millrace"."wake_committed"(p_writes json, p_payloads json) RETURNS text
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
PLANNER (cached_plan) AS $$
DECLARE
  v_server text := "millrace"."server_run"();
  v_ended bigint[];
  v_subjects text[];
BEGIN
  SELECT array_agg(s.position) FILTER (WHERE s.status <> 'in progress'), array_agg(DISTINCT s.subject) FILTER (WHERE s.status = 'committed')
    INTO v_ended, v_subjects
    FROM (
      SELECT w.position, w.subject, coalesce(CASE WHEN w.server = v_server THEN pg_xact_status(w.id) END, 'committed') AS status
        FROM ROWS FROM (json_to_recordset(p_writes) AS (server text, id xid8, subject text)) WITH ORDINALITY AS w (server, id, subject, position)
        -- a transaction that commits between two readings would count as ended, and not as committed
        OFFSET 0) s;
  PERFORM pg_notify(btrim('"millrace"', '"') || '.wake', p.payload)
    FROM unnest(v_subjects || ARRAY(SELECT json_array_elements_text(p_payloads))) AS p (payload);
  RETURN json_build_array(v_server, v_ended);
END
$$;
