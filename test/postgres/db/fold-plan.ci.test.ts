import { expect, it, onTestFinished } from 'vitest'
import { delayedDrops, mark } from '../../../scripts/delayed-drops.mjs'
import { planFold } from '../../../scripts/fold-plan.mjs'
import { breakpoint } from '../../../scripts/sql-sources.mjs'
import { extent } from '../../support/extent.ts'
import { createPlace, describeSchema, select } from '../../upgrade/old-databases/support/database.ts'
import { runScript } from '../../upgrade/old-databases/support/fixture.ts'
import { harmOf } from '../../upgrade/old-databases/support/harm.ts'

const our = (name: string): string => `"millrace"."${name}"`
const header = (name: string): string =>
  `-- From drizzle/functions/base/${name}.sql\nCREATE OR REPLACE FUNCTION ${our(name)}()`
const made = (name: string, value: string, type = 'integer'): string =>
  `${header(name)} RETURNS ${type}\nLANGUAGE sql\nRETURN ${value};`
const trigger = (name: string, table: string): string => `${header(name)} RETURNS trigger
LANGUAGE plpgsql AS $$ BEGIN NEW.n := NEW.n + 100; RETURN NEW; END $$;
CREATE OR REPLACE TRIGGER ${name} BEFORE UPDATE ON ${our(table)} FOR EACH ROW EXECUTE FUNCTION ${our(name)}();`
const without = (name: string, delay = mark): string =>
  `-- Without drizzle/functions/base/${name}.sql\n${delay}DROP FUNCTION ${our(name)};`
const alter = (table: string, change: string): string => `ALTER TABLE ${our(table)} ${change};`
const column = (table: string, name: string): string => alter(table, `ADD COLUMN "${name}" integer`)
const update = (change: string): string => `UPDATE ${our('queues')} SET ${change};`
const view = (columns: string): string =>
  `-- From drizzle/views/shown.sql\nCREATE OR REPLACE VIEW ${our('shown')} AS SELECT ${columns} FROM ${our('queues')};`

const released = [
  'CREATE SCHEMA "millrace";',
  ...['migrations', 'events', 'messages', 'queues'].map((name) => `CREATE TABLE ${our(name)} ("n" integer);`),
  `CREATE INDEX "by_n" ON ${our('messages')} ("n");`,
  `INSERT INTO ${our('queues')} VALUES (1);`,
  ...[made('old', '1'), made('spent', '1'), without('spent')],
].join(breakpoint)

const parts = {
  eventsA: column('events', 'a'),
  eventsB: column('events', 'b'),
  messagesA: column('messages', 'a'),
  queuesA: column('queues', 'a'),
  queuesB: column('queues', 'b'),
  defaultA: alter('queues', 'ALTER COLUMN "a" SET DEFAULT 7'),
  requireA: alter('queues', 'ALTER COLUMN "a" SET NOT NULL'),
  goneA: mark + alter('queues', 'DROP COLUMN "a"'),
  check: alter('events', 'ADD CONSTRAINT "positive" CHECK ("n" > 0) NOT VALID'),
  validate: alter('events', 'VALIDATE CONSTRAINT "positive"'),
  dropIndex: `DROP INDEX ${our('by_n')};`,
  table: `CREATE TABLE ${our('notes')} ("n" integer);`,
  index: `CREATE INDEX "notes_n" ON ${our('notes')} ("n");`,
  goneTable: `${mark}DROP TABLE ${our('notes')} CASCADE;`,
  insert: `INSERT INTO ${our('queues')} (n) VALUES (2);`,
  double: update('n = n * 2'),
  fillA: update('a = n'),
  useOld: update(`n = n + ${our('old')}()`),
  useNew: update(`n = n + ${our('new')}()`),
  scan: `SELECT count(*) FROM ${our('events')};`,
  old2: made('old', '2'),
  old3: made('old', '3'),
  oldCallsNew: made('old', `${our('new')}()`),
  oldAsText: made('old', `'a'`, 'text'),
  oldByHand: made('old', '9').replace(/^--.*\n/, ''),
  goneOld: without('old'),
  dropOld: without('old', ''),
  dueDrop: `DROP FUNCTION ${our('spent')};`,
  new1: made('new', '1'),
  new2: made('new', '2'),
  goneNew: without('new'),
  dropNew: without('new', ''),
  caller: made('a_caller', `${our('new')}()`),
  goneCaller: without('a_caller'),
  onEvents: trigger('on_events', 'events'),
  onMessages: trigger('on_messages', 'messages'),
  onQueues: trigger('on_queues', 'queues'),
  view1: view('n'),
  view2: view('n, a'),
}

/** The migrations before and after the fold, with a bar between two migrations. */
const examples: [rule: string, unfolded: string, folded: string][] = [
  [
    "keeps a function's last text, after those it calls",
    'new1 | caller | queuesA new2',
    'queuesA new2 caller',
  ],
  ['keeps events and messages apart', 'eventsA | messagesA | eventsB', 'eventsA eventsB | messagesA'],
  ['knows the table of an index', 'eventsA | eventsB | dropIndex', 'eventsA eventsB | dropIndex'],
  [
    'keeps triggers on events and messages apart',
    'onEvents | old2 | onMessages',
    'old2 onEvents | onMessages',
  ],
  ['puts the view last, alone', 'view1 | queuesA | view2 | old2', 'queuesA old2 | view2'],
  [
    'keeps changed rows apart from locks',
    'queuesA | fillA | queuesB | double',
    'queuesA queuesB | fillA double',
  ],
  ['keeps a scan apart from changed rows', 'double | scan | old2', 'double | scan old2'],
  ['puts a validation last, alone', 'check | validate | queuesA | old2', 'queuesA check old2 | validate'],
  [
    'keeps a constraint after the rows that it needs',
    'queuesA | fillA | requireA | old2',
    'queuesA | fillA | requireA old2',
  ],
  [
    'keeps a default after an insert',
    'queuesA | insert | defaultA | old2',
    'queuesA | insert | defaultA old2',
  ],
  ['lets earlier SQL call the released text', 'useOld | old2 | old3', 'useOld old3'],
  ['lets later SQL call the last text', 'old2 | old3 | useOld', 'old3 useOld'],
  [
    'changes rows together with the functions around them',
    'old2 | double | queuesA old3',
    'queuesA | double old3',
  ],
  ['keeps a text that SQL has called', 'old2 | useOld | old3', 'old2 useOld | old3'],
  ['lets a trigger fire as before', 'old2 | onQueues | double | old3', 'old2 onQueues | double old3'],
  [
    'does not part rows from the functions of their migration',
    'double old2 | new1 | onEvents',
    'double new1 old2 | onEvents',
  ],
  [
    'keeps the delayed drop of a released function, and its last text',
    'old2 | old3 | goneOld',
    'old3 goneOld',
  ],
  [
    'keeps the delayed drop after a handwritten text',
    'new1 | oldByHand | new2 goneOld',
    'new2 oldByHand goneOld',
  ],
  ['forgets the drop of a function that has come back', 'goneOld | old2', 'old2'],
  ['keeps the drops that are due', 'dueDrop queuesA old2 | old3', 'dueDrop queuesA old3'],
  ['drops a function before its name is used again', 'new1 | dropOld | oldAsText', 'dropOld new1 oldAsText'],
  [
    'drops a function after it was changed',
    'old2 | new1 | dropOld | oldAsText',
    'new1 old2 | dropOld oldAsText',
  ],
  ['leaves out functions that came and went', 'new1 caller | old2 | goneCaller goneNew', 'old2'],
  ['leaves out a function that came and was dropped at once', 'new1 | old2 | dropNew', 'old2'],
  ['leaves out a column that came and went', 'queuesA queuesB | defaultA | goneA', 'queuesB'],
  ['leaves out a table that came and went', 'table index | old2 | goneTable', 'old2'],
  [
    'keeps a function that one of the last release calls',
    'new1 oldCallsNew | goneOld goneNew',
    'new1 oldCallsNew goneOld goneNew',
  ],
  ['keeps a function that SQL has called', 'new1 | useNew | goneNew', 'new1 useNew goneNew'],
  ['keeps a column that SQL has used', 'queuesA | fillA | goneA', 'queuesA | fillA goneA'],
]

const textsOf = (migrations: string): string[] =>
  migrations.split(' | ').map((names) =>
    names
      .split(' ')
      .map((name) => parts[name as keyof typeof parts])
      .join(breakpoint),
  )

const nameOf = ({ text }: { text: string }): string =>
  Object.entries(parts).find(([, own]) => own === text)![0]

it.each(examples)('the fold %s', (_, unfolded, folded) => {
  const plan = planFold([released], textsOf(unfolded))
  expect(plan.map((migration) => migration.parts.map(nameOf).join(' ')).join(' | ')).toBe(folded)
})

it('each of those folds does no harm, and leaves the same schema and rows once the delayed drops have run', async () => {
  const { db } = await createPlace()
  const session = await db.connectDirect()
  onTestFinished(() => session.close())
  async function resultOf(migrations: string[], rule: string): Promise<unknown[]> {
    await runScript(db, `drop schema if exists "millrace" cascade; ${released}`)
    for (const sql of migrations) {
      await session.execute('begin')
      expect.soft(await harmOf(session, { name: '', sql }), rule).toEqual({ scans: [], unforeseen: [] })
      await session.execute('commit')
    }
    for (const drop of delayedDrops([released, ...migrations]).keys()) await runScript(db, drop)
    return [
      await describeSchema(db),
      await select(db, 'select to_jsonb(q) from millrace.queues q order by n'),
    ]
  }
  const sample = examples.filter((_, at) => at % 5 === 0)
  for (const [rule, unfolded, folded] of extent(sample, examples))
    expect.soft(await resultOf(textsOf(folded), rule), rule).toEqual(await resultOf(textsOf(unfolded), rule))
})
