// Runs the examples' consumers in two copies at once. One is killed in the middle of a batch, and the other loses its server,
// gets a read-only session, and freezes.
import { randomBytes } from 'node:crypto'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import pg from 'pg'
import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest'
import { z } from 'zod'
import type { App } from '../../../src/app/entries/node-app.ts'
import { startHttp } from '../../../src/runtime/node/start-http.ts'
import { useApps } from '../../app/support/apps.ts'
import { blocksOf } from './support/code-blocks.ts'
import { languages, page, startCopy, type Program } from './support/other-languages.ts'

const order = z.object({ id: z.string(), customer: z.string(), cents: z.number() })
const range = (first: number, last: number): number[] =>
  Array.from({ length: last - first + 1 }, (_, index) => first + index)
const orderOf = (n: number): z.infer<typeof order> => ({ id: `o${n}`, customer: `Zoë "${n % 3}"`, cents: n })
const until = <Value>(check: () => Value | Promise<Value>): Promise<Value> =>
  vi.waitFor(check, { timeout: 60_000, interval: 50 })

/** Publishes these orders at once, each followed by an event that the samples don't want. Returns the last offset. */
async function place(app: App, numbers: number[]): Promise<number> {
  const events = numbers.flatMap((n) => [
    { type: 'order.placed', data: orderOf(n) },
    { type: 'order.viewed', data: orderOf(-n) },
  ])
  return (await app.store.stream('orders').publishMany(events)).offsets.at(-1)!
}

describe.for(languages)('examples in $name', { timeout: 180_000 }, ({ name: language, isHere, prepare }) => {
  describe.runIf(isHere)('as the package ships it', () => {
    let folder: string
    let commandOf: (program: Program) => string[]
    beforeAll(async () => {
      folder = mkdtempSync(join(tmpdir(), 'millrace-languages-'))
      commandOf = await prepare(folder)
    }, 180_000)
    afterAll(() => rmSync(folder, { recursive: true }))

    describe('over HTTP', () => {
      const apps = useApps()

      it('starts one run for each order', async () => {
        const app = apps.create()
        const invoiced: unknown[] = []
        const invoice = app.job('invoice', { input: order }, ({ data }) => void invoiced.push(data))
        await app.start()
        const keys = await Promise.all(
          ['a', 'b'].map(
            async (name) => (await app.store.keys.create({ name, scopes: ['publish', 'read'] })).key,
          ),
        )
        const [readers, saves, troubles] = [new Set<number>(), [] as number[], new Set(['o15', 'o17'])]
        let firstSaves = 0

        async function fetch(request: Request): Promise<Response> {
          const copy = keys.findIndex((key) => request.headers.get('authorization') === `Bearer ${key}`)
          if (request.method === 'GET') readers.add(copy)
          if (request.method === 'PUT' && firstSaves++ < 2) {
            // so both copies have handled the first page
            await until(() => expect(firstSaves).toBeGreaterThan(1))
            const response = await app.fetch(request)
            saves.push(response.status)
            return response
          }
          const id: string = request.method === 'POST' ? (await request.clone().json()).data.id : ''
          if (!troubles.delete(id)) return app.fetch(request)
          if (id === 'o15') await copies[copy]!.kill()
          return new Response('down', { status: 503 })
        }

        const http = await startHttp({ fetch }, { port: 0, hostname: '127.0.0.1' })
        onTestFinished(() => http.stop({ withinMs: 0 }))
        const url = `http://127.0.0.1:${http.port}/millrace`
        await app.store.stream('orders').publish({ type: 'shop.opened', data: null })
        const consumer = app.store.stream('orders').consumer('invoices')
        await consumer.save((await consumer.read()).next)
        const copies = keys.map((key) =>
          startCopy(commandOf('invoices'), { MILLRACE_URL: url, MILLRACE_KEY: key }),
        )
        await until(() => expect(readers.size).toBe(2))
        await place(app, range(1, 10))
        await until(() => expect(saves.toSorted()).toEqual([200, 409]))

        const last = await place(app, range(11, 20))
        await until(async () => expect(await consumer.offset()).toBe(last))
        expect(troubles.size).toBe(0)
        expect((await invoice.list({ limit: 100 })).runs).toHaveLength(20)
        await until(() => expect(new Set(invoiced)).toEqual(new Set(range(1, 20).map(orderOf))))
      })
    })

    describe('in SQL', () => {
      const apps = useApps()

      it('applies each order once, in order', async () => {
        const app = apps.create()
        const db = new pg.Client({ connectionString: apps.url() })
        await db.connect()
        const role = `shop_${randomBytes(4).toString('hex')}`
        onTestFinished(async () => {
          await db.query(`drop owned by ${role}; drop role ${role}`).finally(() => db.end())
        })
        // Go's driver refuses the cheap password hashes of the tests' server
        await db.query(`select set_config(name, '4096', false) from pg_settings where name = 'scram_iterations';
          create role ${role} login password 'secret';
          create schema shop authorization ${role};
          alter role ${role} set search_path = shop;
          grant usage on schema millrace to ${role};
          grant execute on function millrace.consume_events to ${role}`)
        const rowsOf = async (text: string): Promise<unknown[][]> =>
          (await db.query({ text, rowMode: 'array' })).rows
        // the trigger notes each write, and stops at the orders whose lock the test holds. lib/pq overrides a
        // read-only default, which a standby wouldn't allow, so the trigger restores it.
        await db.query(`set role ${role}; set search_path = shop;
          ${blocksOf(page).find((block) => block.language === 'sql')!.code}
          create table applied (position serial, cents int);
          create sequence tries;
          create function note() returns trigger language plpgsql as $$ begin
            perform pg_advisory_xact_lock(7, new.cents::int);
            if current_setting('default_transaction_read_only')::boolean then set transaction read only; end if;
            if new.cents = 252 and nextval('tries') = 2 then raise idle_in_transaction_session_timeout; end if;
            insert into applied (cents) values (new.cents);
            return new;
          end $$;
          create trigger note before insert on totals for each row execute function note();
          reset role;
          select pg_advisory_lock(7, 150), pg_advisory_lock(7, 170)`)
        const waiting = `from pg_stat_activity where datname = current_database() and wait_event_type = 'Lock'`
        const url = Object.assign(new URL(apps.url()), { username: role, password: 'secret' })
        const env = { DATABASE_URL: url.href }
        const copies = ['0', '1'].map((name) => startCopy(commandOf('totals'), { ...env, PGAPPNAME: name }))
        await place(app, range(1, 250))

        // one copy is in the middle of the second batch, and the other waits for it
        const stopped = (cents: number): string =>
          `${waiting} and pid in (select pid from pg_locks where classid = 7 and objid = ${cents} and not granted)`
        const victim = await until(async () => {
          const [[name]] = (await rowsOf(`select application_name ${stopped(150)}`)) as [[string]]
          expect(await rowsOf(`select 1 ${waiting}`)).toHaveLength(2)
          return name
        })
        await copies[Number(victim)]!.kill()
        await db.query('select pg_advisory_unlock(7, 150)')
        await until(async () =>
          expect(await rowsOf(`select pg_terminate_backend(pid, 30000) ${stopped(170)}`)).toEqual([[true]]),
        )
        await db.query('select pg_advisory_unlock(7, 170)')

        await until(async () =>
          expect(await rowsOf('select 1 from applied where cents = 250')).not.toEqual([]),
        )
        expect((await rowsOf('select cents from applied order by position')).flat()).toEqual(range(1, 250))
        expect(await rowsOf('select customer, cents::int from totals order by 1')).toEqual(
          [10_458, 10_542, 10_375].map((cents, n) => [orderOf(n).customer, cents]),
        )

        // 25006, until it connects again
        const survivor = copies[1 - Number(victim)]!
        await db.query(`alter role ${role} set default_transaction_read_only = on;
          alter role ${role} set idle_in_transaction_session_timeout = 500`)
        await db.query(`select pg_advisory_lock(7, 252);
          select pg_terminate_backend(pid, 30000) from pg_stat_activity where usename = '${role}'`)
        await place(app, [251])
        await until(() => expect(survivor.output()).toContain('read-only transaction'))
        await place(app, [252])
        await db.query(`alter role ${role} reset default_transaction_read_only`)

        // A client that was frozen sees 25P03 or only a closed socket, so the trigger raises that code at the next try.
        await until(async () => expect(await rowsOf(`select 1 ${stopped(252)}`)).toHaveLength(1))
        await survivor.freeze()
        await db.query('select pg_advisory_unlock(7, 252)')
        await until(async () =>
          expect(await rowsOf(`select 1 from pg_stat_activity where usename = '${role}'`)).toEqual([]),
        )
        survivor.thaw()
        await until(async () =>
          expect((await rowsOf('select cents from applied order by position')).flat()).toEqual(range(1, 252)),
        )
        expect(survivor.output()).toContain('idle_in_transaction_session_timeout')
      })

      // the Go sample only turns TLS off for the address of `millrace dev`
      const needTls = [
        { search: 'sslmode=require' },
        ...(language === 'Go' ? [{ hostname: 'localhost' }] : []),
      ]
      it.for(needTls)('refuses a server without TLS if the address has %o', async (part) => {
        const copy = startCopy(commandOf('totals'), {
          DATABASE_URL: Object.assign(new URL(apps.url()), part).href,
        })
        await until(() => expect(copy.output()).toMatch(/SSL is not enabled|does not support SSL/))
      })
    })

    describe('as a receiver', () => {
      const apps = useApps()

      it("accepts a webhook's delivery, and refuses one with another secret", async () => {
        const app = apps.create()
        const [secret, other] = ['a', 'b'].map((text) => `whsec_${btoa(text.repeat(32))}`)
        const receiver = startCopy(commandOf('receive'), { WEBHOOK_SECRET: secret! })
        const url = `${await until(() => /(http:\/\/127\.0\.0\.1:\d+)\D/.exec(receiver.output())![1])}/webhooks`
        const statuses = []
        for (const one of [other, secret]) {
          const { id } = await app.store.webhooks.create({ stream: 'orders', url, secret: one })
          statuses.push((await app.store.webhooks.test(id)).status)
        }
        expect(statuses).toEqual([401, 204])
      })
    })
  })
})
