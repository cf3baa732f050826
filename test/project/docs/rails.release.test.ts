// Follows the guide for other languages in a real Rails app, whose role is no superuser.
import { spawnSync } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { appendFileSync, mkdirSync, mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import pg from 'pg'
import { expect, it, onTestFinished } from 'vitest'
import { compiled } from '../../support/compiled.ts'
import { createTestDatabase } from '../../support/database.ts'
import { isInstalled } from '../../support/installed.ts'
import { blocksOf } from './support/code-blocks.ts'
import { guide, run } from './support/webhook-guides.ts'

const hasRails = isInstalled(
  'ruby-railties, ruby-activerecord and ruby-pg',
  spawnSync('ruby', ['-rrails', '-ractive_record', '-rpg', '-e1']).status === 0,
)

/** What the reader's app has before the guide, and tests for what the guide's own test leaves out. */
const files = {
  'bin/rails': `#!/usr/bin/env ruby
    require "pathname"
    APP_PATH = File.expand_path("../config/application", __dir__)
    require "rails/commands"`,
  Rakefile: `require_relative "config/application"
    Rails.application.load_tasks`,
  'config.ru': '',
  'config/application.rb': `require "rails"
    require "active_record/railtie"
    require "action_controller/railtie"
    require "rails/test_unit/railtie"
    module Shop
      class Application < Rails::Application
        config.load_defaults 6.1
        config.eager_load = false
        config.active_record.schema_format = ENV.fetch("SCHEMA_FORMAT", "ruby").to_sym
      end
    end`,
  'config/environment.rb': `require_relative "application"
    Rails.application.initialize!`,
  'app/models/application_record.rb': `class ApplicationRecord < ActiveRecord::Base
      self.abstract_class = true
    end`,
  // Newer versions of Rails dump the empty schema too.
  'db/schema.rb': `ActiveRecord::Schema.define(version: 0) do
      create_schema "millrace"
      create_table :invoices do |t|
        t.text :customer
        t.integer :cents
        t.boolean :paid
        t.bigint :event_offset
      end
    end`,
  'test/test_helper.rb': `ENV["RAILS_ENV"] ||= "test"
    require_relative "../config/environment"
    require "rails/test_help"
    ActiveSupport::TestCase.parallelize(workers: 2)`,
  'test/models/other_test.rb': `require_relative "invoice_test"
    class CommittingTest < InvoiceTest
      self.use_transactional_tests = false
      teardown { Invoice.create!(customer: "other", cents: 1).pay }
    end
    class InvoiceTest
      test "publishes on commit" do
        Invoice.connection.execute("select millrace.publish_on_commit('events', 'late', '1', tenant => 'org_123')")
        assert_equal [["late", "org_123", nil, 1]], new_events
      end
    end`,
}

/** Creates a role that may create databases, and returns its `database.yml`. Its databases are dropped after the test. */
async function createLogin(): Promise<string> {
  const database = await createTestDatabase()
  const db = new pg.Client(database.url)
  await db.connect()
  const role = `shop_${randomBytes(4).toString('hex')}`
  const password = 'p@ss w/rd+&'
  await db.query(`create role ${role} login createdb password '${password}'`)
  onTestFinished(async () => {
    const { rows } = await db.query('select datname from pg_database where datdba = $1::regrole', [role])
    for (const { datname } of rows) await db.query(`drop database "${datname}" with (force)`)
    await db.query(`drop role ${role}`).finally(() => db.end())
    await database.drop()
  })
  const { hostname: host, port } = new URL(database.url)
  return JSON.stringify({
    test: { adapter: 'postgresql', host, port, username: role, password, database: `${role}_test` },
  })
}

/** Writes the reader's app, and adds each sample to the file that its first line names. */
async function writeApp(): Promise<string> {
  const folder = mkdtempSync(join(tmpdir(), 'millrace-rails-'))
  onTestFinished(() => rmSync(folder, { recursive: true }))
  function add(file: string, code: string): void {
    mkdirSync(dirname(join(folder, file)), { recursive: true })
    appendFileSync(join(folder, file), `${code}\n`, { mode: 0o755 })
  }
  add('config/database.yml', await createLogin())
  for (const [file, code] of Object.entries(files)) add(file, code)
  const millrace = `'${process.execPath}' '${compiled('src/cli/main.ts')}'`
  for (const { code } of [`docs/${guide}`, 'docs/deploy/database.md'].flatMap(blocksOf)) {
    const file = /^# (\S+\.rb)\n/.exec(code)?.[1]
    if (file !== undefined) add(file, code.replace('npx millrace', millrace))
  }
  return folder
}

it.runIf(hasRails)(
  "the guide's test passes in parallel and alone, and structure.sql leaves Millrace out",
  { timeout: 180_000 },
  async () => {
    const folder = await writeApp()
    const rails = (command: string, env: Record<string, string> = {}): Promise<string> =>
      run(['bash', '-c', `bin/rails ${command} 2>&1 || echo failed`], { RAILS_ENV: 'test', ...env }, folder)
    const passed = /^4 runs, 4 assertions, 0 failures, 0 errors, 0 skips\n$/m

    expect(await rails('db:test:prepare')).toBe('')
    expect(await rails('test')).toMatch(passed)
    expect(await rails('test', { PARALLEL_WORKERS: '1' })).toMatch(passed)
    // The run before has left a committed event behind.
    expect(await rails('test test/models/invoice_test.rb', { PARALLEL_WORKERS: '1' })).toMatch(
      /^1 runs, 1 assertions, 0 failures, 0 errors/m,
    )

    expect(await rails('db:schema:dump', { SCHEMA_FORMAT: 'sql' })).toBe('')
    const structure = readFileSync(join(folder, 'db/structure.sql'), 'utf8')
    expect(structure).toContain('CREATE TABLE public.invoices')
    expect(structure).not.toContain('millrace')
  },
)
