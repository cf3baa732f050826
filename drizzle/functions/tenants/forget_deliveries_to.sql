-- For an erasure: removes the deliveries of some events to the webhooks for all tenants, and to those in p_webhook_ids.
-- Deliveries that were blocked by them continue. Workers may have such events in memory, so this increases
-- the version of the webhooks: the workers see that their claim is outdated, finish what they are sending, and take
-- nothing more from it. Returns whether there may be such workers.
CREATE OR REPLACE FUNCTION "millrace"."forget_deliveries_to"(p_stream_id integer, p_offsets bigint[], p_webhook_ids text[])
RETURNS boolean
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
PLANNER (no_jit) AS $$
DECLARE
  v_last CONSTANT bigint := (SELECT max(o) FROM unnest(p_offsets) AS o);
  v_ids text[] := p_webhook_ids || ARRAY(SELECT w.id FROM "millrace"."webhooks" w WHERE w.stream_id = p_stream_id AND w.tenant IS NULL);
  -- a flush that passes the events during this call commits receipts that it doesn't see
  v_was_behind CONSTANT boolean := EXISTS (SELECT FROM "millrace"."webhooks" w WHERE w.id = ANY (v_ids) AND w."offset" < v_last);
  v_freed_ids text[];
  v_freed_units text[];
BEGIN
  DELETE FROM "millrace"."attempts" a WHERE a.webhook_id = ANY (v_ids) AND a."offset" = ANY (p_offsets);
  PERFORM "millrace"."erase_receipts"(v_ids, p_offsets);
  DELETE FROM "millrace"."sent_requests" r WHERE r.webhook_id = ANY (v_ids) AND r."offset" = ANY (p_offsets);
  v_ids := ARRAY(
    SELECT w.id FROM "millrace"."webhooks" w
      WHERE w.id = ANY (v_ids)
        AND (w."offset" < v_last OR EXISTS (
          SELECT FROM "millrace"."deliveries" d WHERE d.webhook_id = w.id AND d."offset" = ANY (p_offsets)) OR EXISTS (
          SELECT FROM "millrace"."saved_deliveries" s WHERE s.webhook_id = w.id AND s."offset" = ANY (p_offsets)))
      ORDER BY w.id FOR UPDATE);
  IF cardinality(v_ids) = 0 THEN
    RETURN v_was_behind;
  END IF;
  DELETE FROM "millrace"."saved_deliveries" s WHERE s.webhook_id = ANY (v_ids) AND s."offset" = ANY (p_offsets);
  WITH gone AS (
    DELETE FROM "millrace"."deliveries" d WHERE d.webhook_id = ANY (v_ids) AND d."offset" = ANY (p_offsets)
      RETURNING d.webhook_id, d.unit, d.state
  )
  SELECT array_agg(g.webhook_id), array_agg(g.unit) INTO v_freed_ids, v_freed_units
    FROM (SELECT DISTINCT g.webhook_id, g.unit FROM gone g WHERE g.state <> 'dead' AND g.unit IS NOT NULL) g;
  UPDATE "millrace"."deliveries" d
    SET state = 'retrying', due_at = clock_timestamp(), updated_at = clock_timestamp()
    FROM unnest(v_freed_ids, v_freed_units) AS f (id, unit)
    CROSS JOIN LATERAL (
      SELECT n."offset" FROM "millrace"."deliveries" n
        WHERE n.webhook_id = f.id AND n.unit = f.unit AND n.state <> 'dead' ORDER BY n."offset" LIMIT 1) head
    WHERE d.webhook_id = f.id AND d."offset" = head."offset" AND d.state = 'blocked';
  UPDATE "millrace"."webhooks" w SET lease_version = w.lease_version + 1 WHERE w.id = ANY (v_ids);
  PERFORM "millrace"."settle_webhook"(i.id) FROM unnest(v_ids) AS i (id);
  RETURN true;
END
$$;
