-- The body of a watched table's trigger function. A function for all tables would have to read whole rows, or plan a query
-- for each. This one only reads its columns. The arguments are as describe_change takes them.
--
-- Each expression costs time for every row, and more for the first one of a transaction. So it builds the event of an
-- ordinary change itself, as describe_change would, for append_change. All other changes go to record_change, which also
-- explains `v_is_next`.
--
-- The table's owner can also put it on a view, whose `xmin` and `ctid` are ordinary columns, of any type. So they are guarded as
-- value_json guards the others, which costs nothing once they are planned.
--
-- The functions that it calls can never be dropped, because `migrate` may lack the rights to replace it.
CREATE OR REPLACE FUNCTION "millrace"."watch_source"(
  p_table regclass,
  p_stream text,
  p_name text,
  p_columns text[],
  p_listed integer,
  p_keyed integer
) RETURNS text
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  v_parts record;
  v_insert text;
  v_update text;
  v_delete text;
  v_guard CONSTANT text := $sql$CASE WHEN "millrace"."is_type"(CASE WHEN false THEN %1$s END, '{%2$s}') THEN %1$s::%2$s END$sql$;
BEGIN
  -- a column's values are in the variables oN and nN, where N is its first place
  SELECT
      string_agg(format('o%1$s text; n%1$s text;', c.place), ' ' ORDER BY c.place)
        FILTER (WHERE c.place = c.n) AS variables,
      string_agg(format('o%s := %s;', c.n, coalesce(c.old, 'NULL')), E'\n' ORDER BY c.place) FILTER (WHERE c.place = c.n) AS read_old,
      string_agg(format('n%s := %s;', c.n, coalesce(c.new, 'NULL')), E'\n' ORDER BY c.place) FILTER (WHERE c.place = c.n) AS read_new,
      string_agg('o' || c.n, ', ' ORDER BY c.place) AS old,
      string_agg('n' || c.n, ', ' ORDER BY c.place) AS new,
      string_agg(format('%L, o%s', c.member, c.n), ', ' ORDER BY c.place) FILTER (WHERE c.place <= p_listed) AS old_members,
      string_agg(format('%L, n%s', c.member, c.n), ', ' ORDER BY c.place) FILTER (WHERE c.place <= p_listed) AS new_members,
      string_agg(format('CASE WHEN o%1$s <> n%1$s THEN %2$L || o%1$s END', c.n, ',' || ltrim(c.member, ',')), ', ' ORDER BY c.place)
        FILTER (WHERE c.place <= p_listed) AS changed_members,
      string_agg(format('o%1$s = n%1$s', c.n), ' AND ' ORDER BY c.place) FILTER (WHERE c.place > p_listed) AS is_same_row,
      string_agg(format('coalesce(n%1$s, o%1$s)', c.n), $sql$ || ',' || $sql$ ORDER BY c.place)
        FILTER (WHERE c.place - p_listed BETWEEN 1 AND p_keyed) AS key,
      min(format($sql$btrim(nullif(coalesce(n%1$s, o%1$s), 'null'), '"')$sql$, c.n)) FILTER (WHERE c.place > p_listed + p_keyed) AS tenant,
      -- A function takes 100 arguments. A label of type json can have any white space.
      count(*) <= 48 AND NOT bool_or(c.place > p_listed AND c.new ~ '[{]json[[}]') AS is_ordinary
    INTO v_parts
    FROM (
      SELECT u.place, array_position(p_columns, u.name) AS n, concat(CASE WHEN u.place > 1 THEN ',' END, to_json(u.name), ':') AS member,
          "millrace"."column_json"(p_table, 'OLD', u.name) AS old, "millrace"."column_json"(p_table, 'NEW', u.name) AS new
        FROM unnest(p_columns) WITH ORDINALITY AS u (name, place) OFFSET 0) c;
  IF v_parts.is_ordinary THEN
    v_insert := format($sql$v_data := CASE WHEN v_is_next AND num_nulls(%s) = 0 THEN concat('{"new":{', %s, '}}') END;$sql$,
      v_parts.new, v_parts.new_members);
    v_delete := format($sql$v_data := CASE WHEN v_is_next AND num_nulls(%s) = 0 THEN concat('{"old":{', %s, '}}') END;$sql$,
      v_parts.old, v_parts.old_members);
    v_update := format($sql$v_data := CASE WHEN v_is_next AND num_nulls(%s, %s) = 0 AND %s
        THEN concat('{"new":{', %s, '},"old":{') || nullif(substr(concat(%s), 2), '') || '}}' END;$sql$,
      v_parts.old, v_parts.new, v_parts.is_same_row, v_parts.new_members, v_parts.changed_members);
  END IF;
  RETURN format($sql$
      DECLARE
        %6$s
        v_is_next boolean;
        v_data text;
        v_old text[];
        v_new text[];
      BEGIN
        BEGIN
          IF TG_OP = 'INSERT' THEN
            v_is_next := current_setting(%7$L, true) IS DISTINCT FROM 'yes';
            %9$s
            %10$s
          ELSIF TG_OP <> 'TRUNCATE' THEN
            v_is_next := age(%17$s) > 0;
            %8$s
            IF TG_OP = 'UPDATE' THEN
              %9$s
              %11$s
            ELSE
              %12$s
            END IF;
          END IF;
        EXCEPTION WHEN OTHERS THEN
          NULL;
        END;
        IF "millrace"."append_change"(%1$L, "millrace"."guess_stream_id"(%1$L),
            CASE TG_OP WHEN 'INSERT' THEN %2$L || '.inserted' WHEN 'UPDATE' THEN %2$L || '.updated' ELSE %2$L || '.deleted' END,
            CASE WHEN v_data IS NOT NULL THEN %13$s END, CASE WHEN v_data IS NOT NULL THEN %14$s END, v_data) THEN
          RETURN NULL;
        ELSIF TG_OP = 'TRUNCATE' THEN
          PERFORM "millrace"."defer_truncation"(%1$L, %2$L, CASE WHEN TG_NARGS > 0 THEN TG_RELID END);
          RETURN NULL;
        END IF;
        BEGIN
          IF TG_OP <> 'INSERT' THEN v_old := ARRAY[%15$s]; END IF;
          IF TG_OP <> 'DELETE' THEN v_new := ARRAY[%16$s]; END IF;
        EXCEPTION WHEN program_limit_exceeded THEN
          v_new := ARRAY[NULL];
        END;
        IF array_position(v_old, NULL) > 0 OR array_position(v_new, NULL) > 0 THEN
          IF TG_OP <> 'INSERT' THEN v_old := "millrace"."read_columns"(TG_RELID, OLD, %3$L); END IF;
          IF TG_OP <> 'DELETE' THEN v_new := "millrace"."read_columns"(TG_RELID, NEW, %3$L); END IF;
        END IF;
        v_is_next := "millrace"."record_change"(%1$L, %2$L, %3$L, %4$s, %5$s, v_old, v_new, v_is_next, TG_RELID, %18$s, %19$s);
        RETURN NULL;
      END$sql$, p_stream, p_name, p_columns, p_listed, p_keyed, v_parts.variables, "millrace"."changed_setting"(p_stream, p_name),
    v_parts.read_old, v_parts.read_new, v_insert, v_update, v_delete,
    format(CASE p_keyed WHEN 1 THEN $sql$btrim(%s, '"')$sql$ ELSE $sql$'[' || %s || ']'$sql$ END, v_parts.key),
    coalesce(v_parts.tenant, 'NULL'), v_parts.old, v_parts.new,
    format(v_guard, 'OLD.xmin', 'xid'), format(v_guard, 'OLD.ctid', 'tid'), format(v_guard, 'NEW.ctid', 'tid'));
END
$$;
