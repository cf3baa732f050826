-- Returns up to which offset a reader's hold has ended (U2); null: for none of its events. A week before that, it publishes the
-- alert without which no hold ends. The caller has the stream's retention lock.
--
-- @param p_oldest when the first stored event in the hold's range was published
CREATE OR REPLACE FUNCTION "millrace"."end_hold"(p_hold "millrace"."reader_states", p_age_ms bigint, p_oldest timestamptz) RETURNS bigint
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp
PLANNER (index_walk) AS $$
DECLARE
  v_in_a_week CONSTANT timestamptz := now() + interval '168 hours';
  v_since timestamptz;
  v_through bigint;
  v_page record;
BEGIN
  IF "millrace"."hold_ends_at"(p_age_ms, p_oldest, NULL) > v_in_a_week
    OR "millrace"."hold_kind"(p_hold.stream_id, p_hold.kind, p_hold.tenant, p_hold.name) IS DISTINCT FROM 'limited' THEN
    RETURN NULL;
  END IF;
  v_since := ("millrace"."unread_events"(p_hold.stream_id, p_hold.kind, p_hold.tenant, p_hold.name, 1, p_hold.holds_from - 1, p_hold.holds_through)).o_since;
  IF v_since IS NULL OR "millrace"."hold_ends_at"(p_age_ms, v_since, p_hold.hold_reported_at) > v_in_a_week THEN
    RETURN NULL;
  END IF;
  IF (p_hold.hold_reported_at >= v_since) IS NOT TRUE THEN
    UPDATE "millrace"."reader_states" r SET hold_reported_at = now()
      WHERE (r.stream_id, r.kind, r.tenant, r.name) = (p_hold.stream_id, p_hold.kind, p_hold.tenant, p_hold.name) AND "millrace"."may_alert"();
    IF FOUND THEN
      PERFORM "millrace"."append_alerts"('{reader.behind}',
        ARRAY["millrace"."reader_alert"(p_hold.stream_id, p_hold.kind, p_hold.name, 'holds', v_since, p_hold.missed)]);
    END IF;
    RETURN NULL;
  END IF;
  WHILE "millrace"."hold_ends_at"(p_age_ms, v_since, p_hold.hold_reported_at) <= now() LOOP
    SELECT count(*), max(e.o_offset) AS last INTO v_page
      FROM "millrace"."events_between"(p_hold.stream_id, p_hold.tenant, coalesce(v_through + 1, p_hold.holds_from), p_hold.holds_through, 50) e
      WHERE "millrace"."hold_ends_at"(p_age_ms, e.o_published_at, p_hold.hold_reported_at) <= now();
    v_through := coalesce(v_page.last, v_through);
    EXIT WHEN v_page.count = 0;
  END LOOP;
  RETURN v_through;
END
$$;
