-- Returns the number of a stream. Creates it if needed. If an open transaction is creating it, this waits for that.
CREATE OR REPLACE FUNCTION "millrace"."ensure_stream"(p_name text) RETURNS integer
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  v_id integer;
BEGIN
  SELECT s.id INTO v_id FROM "millrace"."streams" s WHERE s.name = p_name;
  IF NOT FOUND THEN
    INSERT INTO "millrace"."streams" (name, retention_owners) VALUES (p_name, '{}') ON CONFLICT (name) DO NOTHING;
    SELECT s.id INTO STRICT v_id FROM "millrace"."streams" s WHERE s.name = p_name;
  END IF;
  RETURN v_id;
END
$$;
