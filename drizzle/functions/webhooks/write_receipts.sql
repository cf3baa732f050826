-- Writes the receipts of a flush (W26). p_entries has each webhook's deliveries that succeeded at once, and p_counts their number,
-- null if there are none. Those that succeeded later are in p_log, and get a row each, because their offsets can be far apart.
-- Nothing is written for webhooks in p_except. write_outcomes has locked all the others.
--
-- A webhook usually gets one row. It gets more if there are over 1,000 entries, or if they are in different blocks of 65,536 offsets.
--
-- It also counts the deliveries that succeeded at once by the minute, for all webhooks together.
CREATE OR REPLACE FUNCTION "millrace"."write_receipts"(
  p_ids text[],
  p_versions bigint[],
  p_counts integer[],
  p_entries text[],
  p_log json,
  p_except text[],
  p_worker text
) RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
PLANNER (cached_plan) AS $$
DECLARE
  v_at CONSTANT timestamptz := clock_timestamp();
BEGIN
  -- a lone event is the usual case, and needs no grouping
  IF 1 = ANY (p_counts) THEN
    INSERT INTO "millrace"."delivery_receipts" (id, at, bin, first_offset, last_offset, version, count, webhook_id, entries, worker)
      SELECT nextval('"millrace"."attempts_id_seq"'), v_at, l."offset", l."offset", l."offset", l.version, 1, l.id, l.entries, p_worker
        FROM (
          SELECT l.id, l.version, l.entries, split_part(substr(l.entries, 3), ',', 1)::bigint AS "offset"
            FROM unnest(p_ids, p_versions, p_counts, p_entries) AS l (id, version, count, entries)
            WHERE l.count = 1 AND l.id <> ALL (p_except) OFFSET 0) l;
  END IF;
  IF 1 < ANY (p_counts) THEN
    INSERT INTO "millrace"."delivery_receipts" (id, at, bin, first_offset, last_offset, version, count, webhook_id, entries, worker)
      SELECT nextval('"millrace"."attempts_id_seq"'), v_at,
          r.last | CASE WHEN r.first = r.last THEN 0 WHEN r.first # r.last < 16 THEN 15 WHEN r.first # r.last < 256 THEN 255
            WHEN r.first # r.last < 4096 THEN 4095 ELSE 65535 END::bigint,
          r.first, r.last, l.version, r.count, l.id, '[[' || r.entries || ']]', p_worker
        FROM unnest(p_ids, p_versions, p_counts, p_entries) AS l (id, version, count, entries)
        CROSS JOIN LATERAL (
          SELECT min(e."offset") AS first, max(e."offset") AS last, count(*) AS count, string_agg(e.entry, '],[') AS entries FROM (
              SELECT e.entry, e.n, split_part(e.entry, ',', 1)::bigint AS "offset"
                FROM unnest(string_to_array(btrim(l.entries, '[]'), '],[')) WITH ORDINALITY AS e (entry, n) OFFSET 0) e
            GROUP BY (e.n - 1) / 1000, e."offset" >> 16 ORDER BY (e.n - 1) / 1000, e."offset" >> 16) r
        WHERE l.count > 1 AND l.id <> ALL (p_except);
  END IF;
  IF p_counts IS NOT NULL THEN
    INSERT INTO "millrace"."delivery_counts" AS c (minute, session, delivered)
      SELECT date_trunc('minute', v_at), pg_backend_pid(), sum(l.count)
        FROM unnest(p_ids, p_counts) AS l (id, count) WHERE l.count > 0 AND l.id <> ALL (p_except) HAVING count(*) > 0
      ON CONFLICT (minute, session) DO UPDATE SET delivered = c.delivered + excluded.delivered;
  END IF;
  IF p_log IS NOT NULL THEN
    INSERT INTO "millrace"."delivery_receipts" (id, at, bin, first_offset, last_offset, version, count, attempt, webhook_id, entries)
      SELECT nextval('"millrace"."attempts_id_seq"'), v_at, a."offset", a."offset", a."offset", p_versions[array_position(p_ids, a.id)], 1,
          a.attempt, a.id, format('[[%s,%s,%s,%s]]', a."offset", a.status, a."durationMs", coalesce(a."agoMs", 0))
        FROM json_to_recordset(p_log) AS a (
          id text, "offset" bigint, attempt integer, "durationMs" integer, "agoMs" bigint, outcome text, status integer)
        WHERE a.outcome = 'delivered' AND a.id <> ALL (p_except);
  END IF;
END
$$;
