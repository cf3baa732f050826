import { expect, it } from 'vitest'
import { writerProblems } from '../../../scripts/column-writers.mjs'

const inSql = 'drizzle/functions/webhooks/fourth.sql'
const inScript = 'src/admin/fourth.ts'
const problemsOf = (path: string, text: string): string[] =>
  writerProblems(new Map([[path, text]]), { due_at: [] })

const webhooks = '"millrace"."webhooks"'
const deliveries = '"millrace"."deliveries"'
const trigger = (table: string, body: string): string => `BEGIN ${body}; RETURN NEW; END $$;
  CREATE OR REPLACE TRIGGER t BEFORE UPDATE OF state ON ${table} FOR EACH ROW EXECUTE FUNCTION "millrace"."fourth"();`

/** Each sets `due_at` in the table that it is given. */
const statements: ((table: string) => string)[] = [
  (t) => `UPDATE ${t} SET due_at = now()`,
  (t) => `UPDATE ${t} w SET due_at = NULL WHERE w.id = p_id`,
  (t) => `update only ${t} as "other"\n  set state = 'a, b; where', "due_at"=now()`,
  (t) => `UPDATE ${t} w SET a = w.b IS DISTINCT FROM (SELECT 1 WHERE true), -- it's late\n due_at = now()`,
  (t) => `UPDATE ${t} w SET (state, due_at) = (SELECT 'active', now())`,
  (t) => `WITH a AS (UPDATE ${t} w SET a = ARRAY[1, 2], due_at = now() RETURNING 1) SELECT 1`,
  (t) => `EXECUTE 'UPDATE ${t} SET due_at = $1' USING now()`,
  (t) => `INSERT INTO ${t} (id, due_at) VALUES ('a', now())`,
  (t) => `INSERT INTO ${t} VALUES (v_row.*)`,
  (t) => `INSERT INTO ${t} (SELECT * FROM saved)`,
  (t) => `INSERT INTO ${t} AS w (id) VALUES ('a') ON CONFLICT (id) DO UPDATE SET due_at = now()`,
  (t) => `MERGE INTO ${t} w USING n ON n.id = w.id WHEN MATCHED THEN UPDATE SET due_at = now()`,
  (t) => `MERGE INTO ${t} w USING n ON n.id = w.id WHEN NOT MATCHED THEN INSERT (due_at) VALUES (now())`,
]

const functions: ((table: string) => string)[] = [
  ...statements,
  (t) => trigger(t, 'NEW.due_at := now()'),
  (t) => trigger(t, 'IF true THEN new."due_at" = now(); END IF'),
  (t) => trigger(t, 'SELECT 1, now() INTO NEW.a, NEW.due_at'),
  (t) => trigger(t, 'NEW := OLD'),
]

it.each(functions.map((of) => [of(webhooks), of(deliveries)]))('refuses the SQL %s', (ours, other) => {
  expect(problemsOf(inSql, ours)).toEqual([expect.stringContaining(`${inSql} may not set webhooks.due_at`)])
  expect(problemsOf(inSql, other)).toEqual([])
})

const scripts: ((table: string) => string)[] = [
  ...statements.map((of) => (t: string) => `sql\`${of(`\${on.tables.${t}}`)}\``),
  (t) => `sql\`update \${${t}} set a = \${f(sql\`b\`, 1)}, due_at = now()\``,
  (t) => `const { ${t}: table } = db.tables\nsql\`update \${table} set due_at = now()\``,
  (t) => `all.push(sql\`a = 1, due_at = now()\`)\nsql\`update \${${t}} set \${sql.join(all)}, b = 1\``,
  (t) => `await orm.update(${t}).set({ dueAt })`,
  (t) => `await orm\n  .update(db.tables.${t})\n  .set({ state: f(1), dueAt: null })`,
  (t) => `const w = alias(tables.${t}, 'w')\norm.update(w).set({ dueAt, state })`,
  (t) => `orm.insert(${t}).values({ id, dueAt })`,
  (t) => `orm.insert(${t}).values({ id }).onConflictDoUpdate({ target, set: { dueAt } })`,
]

it.each(scripts.map((of) => [of('webhooks'), of('deliveries')]))(
  'refuses the TypeScript %s',
  (ours, other) => {
    expect(problemsOf(inScript, ours)).toEqual([expect.stringContaining('call settle_webhook')])
    expect(problemsOf(inScript, other)).toEqual([])
  },
)

it('refuses a piece of a statement anywhere in src/webhooks', () => {
  expect(problemsOf('src/webhooks/piece.ts', 'export const piece = sql`due_at = now()`')).toHaveLength(1)
})

it.each([
  [inSql, `UPDATE ${webhooks} w SET a = w.due_at, b = coalesce(c, due_at = d) WHERE due_at = now()`],
  [inSql, `UPDATE ${webhooks} w SET a = 1 RETURNING a, due_at = now()`],
  [inSql, `UPDATE ${webhooks} w SET a = 1; UPDATE ${deliveries} d SET b = 1, due_at = now()`],
  [
    inSql,
    `WITH a AS (UPDATE ${webhooks} SET a = 1), b AS (UPDATE ${deliveries} SET due_at = now()) SELECT 1`,
  ],
  [inSql, `UPDATE ${deliveries} d SET due_at = w.due_at FROM ${webhooks} w`],
  [inSql, `INSERT INTO ${webhooks} (id) SELECT due_at FROM ${deliveries} FOR UPDATE`],
  [inSql, `-- UPDATE ${webhooks} SET due_at = now()`],
  [inSql, trigger(webhooks, 'IF NEW.due_at = now() THEN NEW.a := NEW.due_at; END IF')],
  [inScript, 'orm.update(webhooks).set({ a }).where(eq(webhooks.dueAt, at))\nreturn { dueAt }'],
])('allows in %s: %s', (path, text) => {
  expect(problemsOf(path, text)).toEqual([])
})

it('has a list for each column, from which a function has to go when it no longer sets that column', () => {
  const files = new Map([[inSql, `UPDATE ${webhooks} SET saturated = false`]])
  expect(writerProblems(files, { saturated: ['fourth'] })).toEqual([])
  expect(writerProblems(files, { due_at: ['fourth'], saturated: [] })).toEqual([
    expect.stringContaining('fourth no longer sets webhooks.due_at'),
    expect.stringContaining('may not set webhooks.saturated'),
  ])
})
