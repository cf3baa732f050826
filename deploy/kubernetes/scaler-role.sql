-- This role can count runs, but can't read their data or change anything.
create role scaler login;
grant usage on schema millrace to scaler;
grant select (id, name, paused, end_hook_id) on millrace.queues to scaler;
grant select (queue_id, state, priority, due_at) on millrace.messages to scaler;
-- keeps its query on the indexes, even with stale statistics
alter role scaler set enable_sort = off;
