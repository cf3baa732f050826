-- Whether the trigger function of a table should go from the role p_from to the table's owner, and the current role may hand it over.
-- It should if either role could otherwise use the other's rights, but never if that owner lacks grants.
CREATE OR REPLACE FUNCTION "millrace"."should_hand_over"(p_table regclass, p_from oid) RETURNS boolean
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
  RETURN (
    SELECT NOT (pg_has_role(c.relowner, p_from, 'MEMBER') AND has_table_privilege(p_from, c.oid, 'TRIGGER'))
        AND pg_has_role(c.relowner, 'USAGE') AND "millrace"."may_publish_changes"(c.relowner)
        AND (SELECT bool_and(has_table_privilege(c.relowner, '"millrace"."truncations"'::regclass::oid, p))
          FROM unnest('{SELECT,INSERT,DELETE}'::text[]) p)
      FROM pg_class c WHERE c.oid = p_table);
END
$$;
