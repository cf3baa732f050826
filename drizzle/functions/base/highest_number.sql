-- The highest number from a sequence that a row still has; null: there is none.
CREATE OR REPLACE FUNCTION "millrace"."highest_number"(p_sequence text) RETURNS bigint
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
PLANNER (no_jit) AS $$
BEGIN
  RETURN CASE p_sequence
    WHEN 'messages_id_seq' THEN greatest(
      (SELECT max(m.id) FROM "millrace"."messages" m),
      (SELECT max(r.id) FROM "millrace"."runs" r),
      (SELECT max(d.id) FROM "millrace"."dead_letters" d),
      (SELECT max(s.run_id) FROM "millrace"."steps" s),
      (SELECT -min(f.rank) FROM "millrace"."queue_fronts" f))
    WHEN 'lock_fence' THEN (SELECT max(l.fence) FROM "millrace"."locks" l)
    WHEN 'attempts_id_seq' THEN greatest(
      (SELECT max(a.id) FROM "millrace"."attempts" a),
      -- With many quiet customers, reading the whole log costs less than a search for each. A page has about 20 webhooks.
      CASE WHEN pg_relation_size('"millrace"."successes"') < 20 * pg_relation_size('"millrace"."webhooks"')
        THEN (SELECT max(s.id) FROM "millrace"."successes" s)
        ELSE (SELECT max((SELECT max(s.id) FROM "millrace"."successes" s WHERE s.webhook_id = w.id)) FROM "millrace"."webhooks" w) END,
      CASE WHEN pg_relation_size('"millrace"."delivery_receipts"') < 20 * pg_relation_size('"millrace"."webhooks"')
        THEN (SELECT max(r.id) FROM "millrace"."delivery_receipts" r)
        ELSE (SELECT max((SELECT r.id FROM "millrace"."delivery_receipts" r
            WHERE r.webhook_id = w.id AND r.count > 0 ORDER BY r.at DESC, r.id DESC LIMIT 1))
          FROM "millrace"."webhooks" w) END)
    WHEN 'fan_outs_id_seq' THEN (SELECT max(f.id) FROM "millrace"."fan_outs" f)
    WHEN 'backlog_id_seq' THEN (SELECT max(b.id) FROM "millrace"."backlog" b)
    WHEN 'streams_id_seq' THEN (SELECT max(s.id) FROM "millrace"."streams" s)
    WHEN 'queues_id_seq' THEN (SELECT max(q.id) FROM "millrace"."queues" q)
    WHEN 'deployments_id_seq' THEN (SELECT max(d.id) FROM "millrace"."deployments" d)
  END;
END
$$;
