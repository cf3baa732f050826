create table "Order" (
  id uuid primary key,
  email text not null,
  confirmed boolean not null default false
);
