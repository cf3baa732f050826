// People follow advice word for word. These tests find it in the sources, so they cover new advice too.
import { CommanderError, type Command } from 'commander'
import { sql } from 'drizzle-orm'
import { describe, expect, it, onTestFinished } from 'vitest'
import type { Io } from '../../src/cli/io.ts'
import { createProgram } from '../../src/cli/program.ts'
import { createClient } from '../../src/client/client.ts'
import { runQuery } from '../../src/postgres/db/run.ts'
import { appWith } from '../app/support/apps.ts'
import { startApiServer } from '../support/api-server.ts'
import { extent } from '../support/extent.ts'
import { advisedCommands, blank } from './support/advised-commands.ts'
import { envOf, run, type CommandResult } from './support/run.ts'
import { withKey } from '../support/encryption.ts'

/** Names and prose that only look like commands. */
const notCommands = new Set([
  'forwarder',
  'is required',
  'key id',
  'webhook secrets v1',
  `${blank} ${blank} ${blank}`,
])
/** These stay running, or need more than a server: a project, a forwarder, a provider or a second database. */
const onlyParsed = /^(dev|serve|forward|ring|init|vercel-queue|doctor https)/

/** What stands for a blank, by the name of the argument or option. Any other gets `1`, which is a name and an id. */
const values: Record<string, string> = {
  state: 'ready',
  role: 'app',
  scopes: 'read',
  target: 'http://127.0.0.1:9/queue',
  secret: `whsec_${'A'.repeat(32)}`,
}

/** These change nothing, so they share a scene. */
const onlyReads =
  /^(workers|\w+ (list|show|failures|runs|steps|dead|messages|check|generate))\b|--(check|dry-run)$/

const found = advisedCommands().filter(({ text }) => !notCommands.has(text))
const textsOf = (advice: typeof found): string[] => [...new Set(advice.map(({ text }) => text))].toSorted()

function argsOf(text: string): string[] {
  const words = text.match(/'[^']*'|"[^"]*"|\S+/g)!.map((word) => word.replace(/^(['"])(.*)\1$/, '$2'))
  const isBlank = (word: string): boolean => word.includes(blank) || /^([A-Z]+|<\w+>|\w*…)$|\$\(/.test(word)
  return words.map((word, at) => (isBlank(word) ? (values[words[at - 1]!.slice(2)] ?? '1') : word))
}

/** Parses with the real command line, and runs nothing. A mention names a command or a flag without its arguments. */
async function parse(args: string[]): Promise<'complete' | 'mention'> {
  // this command checks for its role by itself
  if (args.join() === 'grants') return 'mention'
  const output = { write() {}, columns: 80 }
  const program = createProgram({
    io: { stdout: output, stderr: output, env: {} } as unknown as Io,
    exitCode: 0,
  })
  let chosen = program
  for (const arg of args) chosen = chosen.commands.find((one: Command) => one.name() === arg) ?? chosen
  if (chosen.commands.length === 0) chosen.action(() => {})
  try {
    await program.parseAsync(args, { from: 'user' })
    return 'complete'
  } catch (error) {
    if (!(error instanceof CommanderError)) throw error
    if (error.exitCode === 0 && args.at(-2) === chosen.name()) return 'complete'
    if (/missing|\.help$/i.test(error.code) && chosen.args.length === 0) return 'mention'
    throw error
  }
}

/** A server on which everything that advice can name exists. */
async function openScene({ hasFailures = false } = {}) {
  const server = await startApiServer()
  onTestFinished(() => server.close())
  const client = createClient({ url: server.url, key: server.rootKey })
  const env = {
    ...envOf(server),
    DATABASE_URL: server.databaseUrl,
    ...withKey,
  }
  const app = appWith(env)
  const fail = (): Promise<never> => Promise.reject(new Error('out of order'))
  const retries = { backoff: { baseMs: 3_600_000 } }
  const job = app.job('1', retries, fail)
  if (hasFailures) app.consumer('1', { on: app.stream('1').on(), maxAttempts: 1, ...retries }, fail)
  const { id } = await job.send(1)
  const { offset } = await client.stream('1').publish({ type: 'paid', tenant: '1', data: 1 })
  await client.tenants.put('1', {})
  await client.eventTypes.set('1', 'paid', { schema: { type: 'number' } })
  if (!hasFailures) await client.stream('1').consumer('1').save(0)
  await client.topic('1').bind('1')
  await client.schedules.put('1', {
    cron: '0 0 1 1 *',
    target: { kind: 'stream', name: '1' },
    type: 'tick',
    data: 1,
  })
  const webhook = await client.webhooks.create({
    stream: '1',
    url: 'http://127.0.0.1:9/hook',
    allTenants: true,
  })
  const key = await client.keys.create({ name: '1', scopes: ['read'], tenant: '1', streams: ['1'] })
  if (hasFailures) {
    await app.start()
    await expect
      .poll(async () => (await client.stream('1').info()).consumers.some(({ managed }) => managed?.failure))
      .toBe(true)
    await expect.poll(async () => (await client.job('1').failures()).groups).toHaveLength(1)
    await app.close()
  }
  function follow(args: string[]): Promise<CommandResult> {
    if (/^keys (update|revoke) /.test(args.join(' '))) return run(args.with(2, key.id), { env })
    if (args[0] === 'webhooks')
      return run(
        args.map((arg) => (arg === '1' ? webhook.id : arg)),
        { env },
      )
    if (/^(jobs|queues) (retry|cancel|steps) /.test(args.join(' ')))
      return run([...args.slice(0, -1), String(id)], { env })
    return run(args[1] === 'skip' ? [...args.slice(0, -1), String(offset)] : args, { env })
  }
  return { server, client, follow }
}

const advised = textsOf(found.filter(({ isExample }) => !isExample))
const kinds = await Promise.all(advised.map((text) => parse(argsOf(text)).catch(() => 'wrong')))
const runnable = advised.filter(
  (text, at) => kinds[at] === 'complete' && !onlyParsed.test(text) && !text.endsWith('--help'),
)

const changing = runnable.filter((text) => !onlyReads.test(text))

/** One text for each command with its flags, whatever their order and values. */
function withoutRepeats(texts: string[]): string[] {
  const formOf = (text: string): string =>
    argsOf(text)
      .filter((arg, at) => at < 2 || arg.startsWith('--'))
      .toSorted()
      .join()
  return [...new Map(texts.map((text) => [formOf(text), text])).values()]
}

it('finds advice in errors, in `doctor`, in the console and in SQL', () => {
  expect(found.map(({ file }) => file)).toEqual(
    expect.arrayContaining([
      'src/postgres/db/translate-error.ts',
      'src/cli/doctor/database-findings.ts',
      expect.stringMatching(/^console\//),
      expect.stringMatching(/\.sql$/),
    ]),
  )
  expect(runnable).toContain(`retention ${blank} --keep-unread`)
})

it('the command line knows the names and flags of all advice, and of the examples in its help', async () => {
  for (const text of textsOf(found)) await expect.soft(parse(argsOf(text)), text).resolves.toBeDefined()
})

describe('advice works when it is followed', () => {
  it('each command that only reads', async () => {
    const { follow } = await openScene()
    for (const text of runnable.filter((one) => onlyReads.test(one))) {
      const { code, err, out } = await follow(argsOf(text))
      expect.soft(code, `millrace ${text}: ${err}${out}`).toBe(0)
    }
  })

  it.for(extent(withoutRepeats(changing), changing))('millrace %s', async (text) => {
    const { server, follow } = await openScene({ hasFailures: /^\w+ (retry|skip) /.test(text) })
    // only a copy is told to run it
    if (text.startsWith('adopt'))
      await runQuery(server.db, sql`update millrace.installation set database_identity = 'another'`)
    const { code, err, out } = await follow(argsOf(text))
    expect(code, err + out).toBe(0)
  })

  it.for(['millrace.audit', 'millrace.webhooks'])('millrace retention %s', async (stream) => {
    const { client, follow } = await openScene()
    await client.stream(stream).consumer('1').save(0)
    for (const text of runnable.filter((one) => /^(retention|consumers delete) /.test(one)))
      expect.soft(await follow(argsOf(text.replace(blank, stream))), text).toMatchObject({ code: 0, err: '' })
  })
})
