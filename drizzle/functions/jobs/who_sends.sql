-- Says who has to send what a drain leaves (W6): see LeftTo in src/runtime/drains/find-work.ts. Call refresh_backlog first.
--
-- @param p_formats what known_formats returns for the drain
CREATE OR REPLACE FUNCTION "millrace"."who_sends"(p_formats text[]) RETURNS text
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
PLANNER (no_jit) AS $$
DECLARE
  v_has_app boolean;
  v_is_awake boolean;
BEGIN
  SELECT bool_or(starts_with(p.o_name, 'app:')), bool_or(p.o_state <> 'sleeping') INTO v_has_app, v_is_awake
    FROM "millrace"."present_workers"() p WHERE p.o_state IS NOT NULL;
  IF v_has_app IS NOT TRUE AND EXISTS (
    SELECT FROM unnest(array_remove(p_formats, '')) AS f (key) WHERE ("millrace"."format_work"(f.key)).o_since IS NOT NULL
  ) THEN
    RETURN 'started app';
  END IF;
  RETURN CASE WHEN v_is_awake THEN 'forwarder' ELSE 'sleeper' END;
END
$$;
