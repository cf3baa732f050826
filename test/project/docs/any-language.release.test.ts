import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { spawnSync } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import pg from 'pg'
import { describe, expect, it, onTestFinished } from 'vitest'
import { createClient } from '../../../src/client/client.ts'
import { rootKey, useApps } from '../../app/support/apps.ts'
import { isInstalled } from '../../support/installed.ts'
import { createGate, startReceiver } from '../../support/receiver.ts'
import { languages } from './support/other-languages.ts'
import { recipeOf } from './support/run-recipe.ts'
import { guide, run, startForwarderFile } from './support/webhook-guides.ts'

/** Each publishes the same event three times, rolls the first one back, and prints the other offsets. */
const programs = [
  {
    file: 'rails.rb',
    command: ['ruby'],
    isHere: isInstalled(
      'ruby-activerecord and ruby-pg',
      spawnSync('ruby', ['-ractive_record', '-rpg', '-e1']).status === 0,
    ),
    code: `require "active_record"
      require "json"
      ActiveRecord::Base.establish_connection(ENV["DATABASE_URL"])
      ${recipeOf(guide, 'module Events')}
      # as in a request, where select_value would answer a repeat from the cache
      ActiveRecord::Base.connection.enable_query_cache!
      3.times do |round|
        ActiveRecord::Base.transaction do
          offset = Events.publish("invoice.paid", { name: "O'Neil" }, "org_123", "7")
          raise ActiveRecord::Rollback if round == 0
          puts offset
        end
      end`,
  },
  {
    file: 'main.go',
    command: ['go', 'run'],
    isHere: languages.find(({ name }) => name === 'Go')!.isHere,
    code: `package main
      import ("context"; "database/sql"; "encoding/json"; "fmt"; "os"; "strconv"; _ "github.com/lib/pq")
      func main() {
        db, _ := sql.Open("postgres", os.Getenv("DATABASE_URL"))
        data, _ := json.Marshal(map[string]string{"name": "O'Neil"})
        ctx, offset := context.Background(), int64(0)
        invoice := struct { ID int; Customer string }{7, "org_123"}
        for round := 0; round < 3; round++ {
          tx, err := db.Begin()
          if err != nil { panic(err) }
          ${recipeOf(guide, 'QueryRowContext')}
          if err != nil { panic(err) }
          if round == 0 { tx.Rollback() } else { tx.Commit(); fmt.Println(offset) }
        }
      }`,
  },
]

describe.for(programs)('$file', ({ file, command, isHere, code }) => {
  const apps = useApps()

  it.runIf(isHere)("publishes in its transaction, with the guide's grant", { timeout: 120_000 }, async () => {
    const folder = mkdtempSync(join(tmpdir(), 'millrace-guide-'))
    writeFileSync(join(folder, file), code)
    const role = `shop_${randomBytes(4).toString('hex')}`
    const db = new pg.Client(apps.url())
    await db.connect()
    onTestFinished(async () => {
      rmSync(folder, { recursive: true })
      await db.query(`drop owned by ${role}; drop role ${role}`).finally(() => db.end())
    })
    // Go's driver refuses the cheap password hashes of the tests' server
    await db.query(`select set_config(name, '4096', false) from pg_settings where name = 'scram_iterations';
      create role ${role} login password 'secret';
      ${recipeOf(guide, 'grant usage').replaceAll('shop', role)}`)
    const url = Object.assign(new URL(apps.url()), {
      username: role,
      password: 'secret',
      search: 'sslmode=disable',
    })
    const env = {
      DATABASE_URL: url.href,
      HOME: process.env.HOME ?? folder,
      GO111MODULE: 'off',
      GOPATH: '/usr/share/gocode',
    }
    const offsets = (await run([...command, file], env, folder)).trim().split('\n')
    const { rows } = await db.query(`select * from millrace.consume_events('events', 'test')`)
    expect(rows).toMatchObject(
      offsets.map((offset) => ({
        offset,
        type: 'invoice.paid',
        tenant: 'org_123',
        key: '7',
        data: { name: "O'Neil" },
      })),
    )
  })
})

describe('forwarder.mjs', () => {
  const apps = useApps()

  it(
    "takes over from a killed copy long before an app's usual lease ends",
    { timeout: 120_000 },
    async () => {
      const receiver = await startReceiver()
      onTestFinished(() => receiver.close())
      const env = { DATABASE_URL: apps.url(), MILLRACE_ROOT_KEY: rootKey }
      const first = await startForwarderFile(env)
      const client = createClient({ url: first.url, key: rootKey })
      await client.webhooks.create({
        stream: 'events',
        url: receiver.url,
        format: 'legacy',
        ordering: 'stream',
        allTenants: true,
      })
      receiver.answerNext({ until: createGate().opened })
      await client.stream('events').publish({ type: 'invoice.paid', data: { id: 7 } })
      await receiver.waitFor(1)
      await first.kill()
      await startForwarderFile(env)
      const [lost, repeated] = await receiver.waitFor(2, 15_000)
      expect(repeated!.headers['webhook-id']).toBe(lost!.headers['webhook-id'])
    },
  )
})
