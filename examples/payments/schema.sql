-- Run this after `millrace migrate`.
create table orders (id text primary key, org_id text not null, status text not null, note text);

select millrace.watch_table('orders', columns => array['id', 'status'], tenant_column => 'org_id');
