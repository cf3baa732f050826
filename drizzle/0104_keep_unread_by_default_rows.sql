-- Compatible with processes that know 0097_older_grants.
-- Earlier releases stored `keepUnread: false` by themselves. It only remains a deadline where an app's code declares it.
UPDATE "millrace"."streams" s SET drops_unread = true
  WHERE NOT s.keep_unread AND s.name IN (
    SELECT pg_catalog.jsonb_path_query(d.declarations, '$.streams[*] ? (@.retention.keepUnread == false)') ->> 'name'
      FROM "millrace"."deployments" d WHERE d.state = 'current');
