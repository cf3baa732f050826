-- Returns everything that belongs to a tenant, except its events and keys, as JSON for import_tenant in another
-- database. This includes the latest thousand attempts of each webhook, and 4 MiB of their requests: the newest,
-- and those of failures first.
CREATE OR REPLACE FUNCTION "millrace"."export_tenant"(p_tenant text) RETURNS text
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
PLANNER (no_jit) AS $$
DECLARE
  v_ids text[] := ARRAY(SELECT w.id FROM "millrace"."webhooks" w WHERE w.tenant = p_tenant);
BEGIN
  RETURN json_build_object(
    'stamp', "millrace"."stamp_of"(p_tenant),
    'streams', (SELECT json_object_agg(s.id, s.name) FROM "millrace"."streams" s),
    'tenants', (SELECT coalesce(json_agg(t), '[]') FROM "millrace"."tenants" t WHERE t.name = p_tenant),
    'webhooks', (SELECT coalesce(json_agg(w), '[]') FROM "millrace"."webhooks" w WHERE w.id = ANY (v_ids)),
    'secrets', (SELECT coalesce(json_agg(k), '[]') FROM "millrace"."webhook_secrets" k WHERE k.webhook_id = ANY (v_ids)),
    'spans', (SELECT coalesce(json_agg(s), '[]') FROM "millrace"."webhook_spans" s WHERE s.webhook_id = ANY (v_ids)),
    'deliveries', (
      SELECT coalesce(json_agg("millrace"."with_answer"(to_json(d))), '[]')
        FROM "millrace"."deliveries" d WHERE d.webhook_id = ANY (v_ids)),
    'saved', (SELECT coalesce(json_agg(s), '[]') FROM "millrace"."saved_deliveries" s WHERE s.webhook_id = ANY (v_ids)),
    'trouble', (
      SELECT coalesce(json_agg("millrace"."with_answer"(d.delivery)), '[]') FROM "millrace"."shared_trouble"(p_tenant) d),
    'attempts', (
      SELECT coalesce(json_agg(a), '[]') FROM unnest(v_ids) AS i (id) CROSS JOIN LATERAL (
        SELECT * FROM "millrace"."attempts" a WHERE a.webhook_id = i.id ORDER BY a.id DESC LIMIT 1000) a),
    'successes', (
      SELECT coalesce(json_agg(s), '[]') FROM unnest(v_ids) AS i (id) CROSS JOIN LATERAL (
        SELECT * FROM "millrace"."successes" s WHERE s.webhook_id = i.id ORDER BY s.id DESC LIMIT 1000) s),
    'requests', (
      SELECT coalesce(json_agg(r.line), '[]') FROM (
        SELECT r AS line, sum(coalesce(octet_length(r.request), 0) + coalesce(octet_length(r.answer), 0) + 200)
            OVER (ORDER BY r.at_once, r.at DESC ROWS UNBOUNDED PRECEDING) AS bytes
          FROM "millrace"."sent_requests" r WHERE r.webhook_id = ANY (v_ids)) r
        WHERE r.bytes <= 4 * 1024 * 1024),
    'skipped', (
      SELECT coalesce(json_object_agg(k.webhook_id, k.offsets), '{}') FROM (
        SELECT k.webhook_id, array_agg(k."offset") AS offsets FROM "millrace"."skipped_events" k
          WHERE k.webhook_id = ANY (v_ids) GROUP BY k.webhook_id) k),
    'changes', (SELECT coalesce(json_agg(c), '[]') FROM "millrace"."webhook_changes" c WHERE c.tenant = p_tenant),
    'receipts', (SELECT coalesce(json_agg(r), '[]') FROM "millrace"."receipts" r WHERE r.tenant = p_tenant AND r.moves),
    'readers', (SELECT coalesce(json_agg(r), '[]') FROM "millrace"."reader_states" r WHERE r.tenant = p_tenant AND r.tenant <> ''),
    'offsets', (SELECT coalesce(json_agg(o), '[]') FROM "millrace"."offsets" o WHERE o.tenant = p_tenant)
  )::text;
END
$$;
