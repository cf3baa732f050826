-- The part of declare_job for a consumer that Millrace runs. It continues at the offset that is saved under its name, or begins at 0.
--
-- declare_triggers has stored and locked its one trigger. Locking the offset after that is against the usual order. But it only
-- happens while `batches` is null, and then watch_consumer doesn't lock the trigger.
CREATE OR REPLACE FUNCTION "millrace"."declare_consumer"(p_queue_id integer, p_job jsonb) RETURNS void
LANGUAGE plpgsql VOLATILE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  v_name CONSTANT text := p_job #>> '{consumer,name}';
  v_stream_id integer;
  v_after bigint;
BEGIN
  PERFORM "millrace"."assert_argument"(false, format(
      'another app has a consumer "%s" on the stream "%s", which would stop: give this one another name', v_name, j #>> '{on,0,stream}'))
    FROM "millrace"."current_jobs"(ARRAY[p_job ->> 'name']) j WHERE j #> '{on,0,stream}' <> p_job #> '{on,0,stream}';
  -- without a `reset`, a rebuild that has yet to begin is called off
  UPDATE "millrace"."job_triggers" t SET consumer = v_name, rebuild = CASE WHEN p_job -> 'consumer' ? 'hasReset' THEN t.rebuild END
    WHERE t.queue_id = p_queue_id AND t.retired_at IS NULL RETURNING t.stream_id INTO v_stream_id;
  -- not again, because that would wait for a batch
  INSERT INTO "millrace"."offsets" AS o (stream_id, consumer, "offset", batches)
    SELECT v_stream_id, v_name, 0, 0
      WHERE (SELECT o.batches FROM "millrace"."offsets" o WHERE o.stream_id = v_stream_id AND o.tenant = '' AND o.consumer = v_name) IS NULL
    ON CONFLICT (stream_id, tenant, consumer) DO UPDATE SET batches = coalesce(o.batches, 0) RETURNING o."offset" INTO v_after;
  IF FOUND THEN
    PERFORM "millrace"."note_incomplete"(v_stream_id, v_name, v_after);
  END IF;
  -- nothing kept its events while no app declared it
  UPDATE "millrace"."reader_states" r SET incomplete_at = clock_timestamp()
    WHERE (r.stream_id, r.kind, r.tenant, r.name) = (v_stream_id, 'consumer', '', v_name) AND r.missed > 0 AND r.incomplete_at IS NULL;
  PERFORM "millrace"."wake_consumer"(p_queue_id, true);
END
$$;
