-- The columns with the settings of a webhook, but not its progress. In an installation with several databases, a
-- webhook for all customers has the same settings in each of them.
CREATE OR REPLACE FUNCTION "millrace"."shared_columns"() RETURNS text
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
  RETURN (
    SELECT string_agg(quote_ident(a.attname), ', ' ORDER BY a.attnum) FROM pg_attribute a
      WHERE a.attrelid = '"millrace"."webhooks"'::regclass AND a.attnum > 0 AND NOT a.attisdropped
        AND a.attname <> ALL ('{id,stream_id,offset,due_at,saturated,settled,failing_since,disable_after,
          is_in_outage,slowed_until,slowed_rate,slowdown_ends_at,slowed_since,
          is_slowed_for_backlog,backlog_resumes_at,futile_rounds,took_refused_at,
          seen_through,newest_seen_at,is_reported,audit_offsets,recovery_version,recovered_through,recovering_until,resend,
          lease_token,lease_until,lease_version,takeover_version,takeovers,owner,subscription,expires_at,lost_through}'));
END
$$;
