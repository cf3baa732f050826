import { inspect } from 'node:util'
import { DrizzleQueryError, sql } from 'drizzle-orm'
import { drizzle } from 'drizzle-orm/node-postgres'
import knex from 'knex'
import pg from 'pg'
import { expect, it, onTestFinished } from 'vitest'
import { giveUp } from '../../src/app/entries/node-app.ts'
import { runtimeOf } from '../../src/app/lifecycle/runtime.ts'
import { bareError, forLog } from '../../src/base/errors/bare-error.ts'
import { describeWithCauses } from '../../src/base/errors/describe-error.ts'
import { formatFailure } from '../../src/webhooks/engine/attempt/format-failure.ts'
import { logLineOf } from '../../src/work/steps/log-line.ts'
import { errorText, runErrorOf } from '../../src/work/steps/saved-error.ts'
import { startReceiver } from '../support/receiver.ts'
import { useApps } from './support/apps.ts'

const apps = useApps()
const token = 'tok_private'
const shown = (value: unknown): string => inspect(value, { depth: 10, maxStringLength: null })

it("no failed query's value reaches a table or the log, wherever the app's code fails", async () => {
  const pool = new pg.Pool({ connectionString: apps.url() })
  const builder = knex({ client: 'pg', connection: apps.url() })
  onTestFinished(() => Promise.all([pool.end(), builder.destroy()]).then(() => {}))
  await pool.query('create table public.logins (token text, age integer check (age > 0))')
  const fail = async (): Promise<never> =>
    drizzle({ client: pool }).execute(sql`insert into public.logins values (${token}, 0)`) as never
  const caught: Error = await fail().catch((error: Error) => error)
  const lines: unknown[] = []
  const write = (...line: unknown[]): void => void lines.push(line)
  const app = apps.create({ log: { debug: write, info: write, warn: write, error: write } })
  const throwing = (): never => {
    throw caught
  }
  const orders = app.stream('orders', { formats: { own: throwing } })
  const receiver = await startReceiver()
  onTestFinished(() => receiver.close())
  const once = { maxAttempts: 1 }
  const jobs = [
    app.job('plain', { ...once, onFailure: fail, onEnd: fail }, fail),
    app.job('stepped', once, ({ step }) => step.run('save', fail)),
    app.job('quoted', once, () => Promise.reject(new Error(`not saved: ${caught.message}`))),
    app.job('given-up', {}, () => Promise.reject(giveUp(caught.message, { cause: caught }))),
    app.job('knex', once, async () => builder('logins').insert({ token, age: 0 })),
    app.job('logged', {}, ({ log }) => {
      for (const value of [caught, { failure: caught }, { text: caught.message }, caught.stack])
        log.error(value)
    }),
  ]
  app.job('routed', { ...once, on: orders.on(), runOptions: throwing }, () => {})
  app.consumer('totals', { on: orders.on() }, fail)
  await app.store.webhooks.create({ stream: 'orders', url: receiver.url, format: 'own' })
  await orders.publish({ type: 'placed', data: null })
  const runs = await Promise.all(jobs.map((job) => job.send()))
  await runtimeOf(app).drainAll(5_000)

  const { rows } = await pool.query(
    `select query_to_xml(format('select t::text from millrace.%I t', tablename), true, false, '')::text as rows
      from pg_tables where schemaname = 'millrace'`,
  )
  expect(shown(caught)).toContain(token)
  expect(
    shown([rows, lines])
      .split('\n')
      .filter((line) => line.includes(token)),
  ).toEqual([])
  expect(shown(await jobs[0]!.get(runs[0]!.id))).toMatch(
    /insert into public.logins.*violates check constraint/s,
  )
  for (const part of ['totals', 'routed', 'A format has failed']) expect(shown(lines)).toContain(part)
})

const reason = 'duplicate key value violates unique constraint "logins_token_key"'
const ofPostgres = { severity: 'ERROR', code: '23505', detail: `Key (token)=(${token}) already exists.` }
const errorWith = (message: string, fields: object = {}): Error => Object.assign(new Error(message), fields)
const statement = 'insert into "logins" ("token") values ($1)'

it.each<[string, Error]>([
  [
    'Drizzle, with a long value',
    new DrizzleQueryError(statement, [`a\n${token}`.repeat(9999)], errorWith(reason)),
  ],
  [
    'Drizzle, in JSON',
    errorWith(JSON.stringify([reason, new DrizzleQueryError(statement, [token]).message])),
  ],
  ['TypeORM', errorWith(reason, { query: statement, parameters: [token], ...ofPostgres })],
  [
    'Sequelize',
    errorWith(reason, {
      sql: `select * from logins where token = '${token}'`,
      fields: { token },
      errors: [{ value: token }],
      original: errorWith(reason, { sql: statement, parameters: [token], ...ofPostgres }),
    }),
  ],
  [
    'MikroORM',
    errorWith(
      `insert into "logins" ("token", "pin") values ('it''s - ${token}', 4711) - ${reason}\n - detail: ${ofPostgres.detail}`,
      ofPostgres,
    ),
  ],
  [
    'Prisma',
    errorWith(
      `\nInvalid \`prisma.login.create()\` invocation:\n\n{\n  data: { token: "${token}" }\n}\n\n${reason}`,
      {
        meta: { cause: { originalCode: '23505', severity: 'ERROR', detail: `Token "${token}" is invalid.` } },
      },
    ),
  ],
])("the errors of %s keep their reason, and lose the query's values", (_, error) => {
  const forms = [
    describeWithCauses(error),
    errorText(error),
    runErrorOf(error, 16_000),
    bareError(error),
    forLog(error),
    formatFailure(error),
    logLineOf([error]).text,
    logLineOf([error]).given(),
  ].map(shown)
  for (const form of forms) {
    expect(form).toContain('duplicate key value')
    expect(form).not.toMatch(/tok_private|4711/)
  }
})

it.each(['Invalid `a` invocation\n', 'Invalid `a` invocation '])(
  'a long message that repeats %j is described in linear time',
  (words) => {
    const before = process.cpuUsage()
    describeWithCauses(new Error(words.repeat(10_000)))
    expect(process.cpuUsage(before).user).toBeLessThan(1_000_000)
  },
)

it('other errors stay as they are', () => {
  const error = errorWith("Could not select plan 'pro' - params: none", {
    params: { plan: 'pro' },
    detail: 'gone',
  })
  expect(forLog(error)).toBe(error)
  expect(runErrorOf(error, 16_000)).toMatchObject({
    message: error.message,
    stack: error.stack,
    fields: { params: { plan: 'pro' }, detail: 'gone' },
  })
})
