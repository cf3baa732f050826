import { expect, it } from 'vitest'
import { mayWrite } from '../../../src/postgres/db/adapters/may-write.ts'

it.each([
  'select count(*) from "orders"',
  'SELECT COUNT(DISTINCT("o"."id")) AS "cnt" FROM "orders" "o" WHERE "o"."id" IN($1)',
  `select coalesce(json_agg(json_build_array("id")), '[]'::json) from (select *, row_number() over(order by 1) from t) t`,
  '/* app */ with recent as (select 1) select pg_catalog.max(n)::numeric(9, 2) from recent',
  "(select 'charge(1)', t.update from t) union (select 'insert into', 2) -- charge(2)",
  'select * from orders for no key update',
])('R2: takes %s for a read', (text) => {
  expect(mayWrite(text)).toBe(false)
})

it.each([
  'insert into orders values (1)',
  'select charge(1)',
  'select count(charge(1))',
  'select billing.count(1)',
  'select "Charge"(1)',
  "select set_config('role', 'app', true)",
  'select 1 into copied',
  'with gone as (delete from orders returning id) select count(*) from gone',
  'with one as (select 1) update orders set n = 1',
  undefined,
])('R2: takes %s for a write', (text) => {
  expect(mayWrite(text)).toBe(true)
})
