import { Readable } from 'node:stream'
import type { Command } from 'commander'
import { invalidInput, MillraceError } from '../../base/errors/millrace-error.ts'
import { placeName } from '../files/entries.ts'
import { openSource, peek } from '../files/source.ts'
import type { Cli } from '../io.ts'
import { list } from '../options.ts'
import { createProgress } from '../publish/progress.ts'
import { serverCommand, userOption, type Call } from '../server-command.ts'
import { counted } from '../../base/errors/text.ts'
import { inParts } from './batches.ts'
import { createImporter, type ImportFlags } from './importer.ts'
import { csvLines, jsonLines, type Line } from './lines.ts'
import { createReport, type Outcome } from './report.ts'
import { createTypeCheck } from './undeclared-types.ts'

const help = `
Your own table is a CSV file, or NDJSON with --table. Its columns are id, url, tenant,
secret, format, types, active, and the other settings of a webhook. In psql:
  \\copy (select id, url, team_id as tenant, secret from hooks) to 'hooks.csv' csv header

Other JSON files have one endpoint per line, as the API of Svix or Outpost lists it, with
its secret, and its tenant in "app" (Svix), "tenant_id" (Outpost) or "tenant". The manual's
docs/choosing/migrate-svix.md says how to make them.

A JSON array works, too, and - reads stdin. Warnings report what a customer could notice.
Running it again creates only what is missing: each webhook has the id of its endpoint
in its metadata, as importedFrom. Endpoints that are disabled become paused webhooks.
With --paused, the metadata also has importedState: only resume those where it is "on".

Examples:
  $ millrace import events hooks.csv --dry-run
  $ millrace import events hooks.csv --ignore name,last_error
  $ millrace import events hooks.ndjson --table
  $ millrace import events endpoints.ndjson --paused`

/** Each takes some memory, so that repeats are found. */
const maxEndpoints = 500_000
/** While the database stores one part, the server prepares the next, and this command reads a third. */
const partsAtOnce = 3

/** `millrace import <stream> <file>` */
export function addImport(program: Command, cli: Cli): void {
  serverCommand(program, cli, 'import <stream> <file>', importAll)
    .summary('create webhooks from your own table, Svix or Outpost')
    .description('Creates webhooks from your own table of endpoints, or from those of Svix or Outpost.')
    .option('--dry-run', 'create nothing, and print what would be created')
    .option('--paused', 'create all of them paused')
    .addOption(userOption())
    .option('--allow-no-tenant', 'accept lines without a tenant: they receive the events of all tenants')
    .option('--table', 'the JSON file has the rows of your own table')
    .option('--format <name>', "the format of a table's rows that have none (default: standard)")
    .option('--ignore <columns>', 'columns of a table to leave out, separated by commas', list)
    .addHelpText('after', help)
}

async function importAll(call: Call<ImportFlags>, stream: string, file: string): Promise<void> {
  const { flags } = call
  const { io } = call.cli
  const [start, source] = await peek(await openSource(io, file), (bytes) => /\S/.test(String(bytes)))
  const isJson = /^\s*(?:[{[]|$)/.test(String(start))
  const isTable = !isJson || flags.table === true
  const lines = isJson ? jsonLines(source, flags) : csvLines(source, flags)
  const progress = createProgress(io, { name: stream, total: source.totalBytes, unit: 'endpoints' })
  const report = createReport(call, isTable)
  const { counts } = report
  let isComplete = false
  try {
    for await (const part of outcomesOf(call, stream, lines)) {
      await report.print(
        part.map(({ outcome }) => outcome),
        progress.clear,
      )
      progress.update({ done: part.at(-1)?.end ?? 0, events: counts.all })
    }
    isComplete = true
  } finally {
    progress.clear()
    report.finish()
    if (isComplete && counts.all === 0) io.stderr.write('The file has no endpoints.\n')
    if (!isComplete && counts.all > 0)
      io.stderr.write(
        `Stopped after ${counted(counts.all, 'endpoint')}. Another run creates only what is missing.\n`,
      )
  }
  if (counts.failed > 0) call.cli.exitCode = 1
}

/** After the first error, it starts nothing new, returns the outcomes of what has succeeded, and then throws. */
async function* outcomesOf(
  call: Call<ImportFlags>,
  stream: string,
  lines: AsyncIterable<Line>,
): AsyncIterable<{ outcome: Outcome; end: number }[]> {
  const importOne = createImporter(call, stream)
  const checkTypes = createTypeCheck(call, stream)
  const failures: unknown[] = []
  let unreadable: unknown
  async function* limited(): AsyncIterable<Line> {
    let read = 0
    try {
      for await (const line of lines) {
        if (failures.length > 0) return
        if (call.options.signal.aborted) throw new MillraceError('ABORTED', 'stopped')
        if (++read > maxEndpoints)
          throw invalidInput(
            placeName(line),
            `is over the limit of ${maxEndpoints} endpoints: split the file there`,
          )
        yield line
      }
    } catch (error) {
      // a stream drops the parts that it still holds when it fails
      unreadable = error
    }
  }
  async function importLine({ line, end, endpoint }: Line): Promise<{ outcome: Outcome; end: number }> {
    const { origin, tenant, url } = endpoint
    const { result, id, problem, warnings: stored = [] } = await importOne(endpoint)
    const all =
      result === 'failed'
        ? []
        : [...stored, ...endpoint.warnings, ...(await checkTypes(endpoint.input?.types))]
    const warnings = all.length > 0 ? all : undefined
    return { end, outcome: { line, origin, tenant, url, result, id, problem, warnings } }
  }
  async function importPart(part: Line[]): Promise<object[]> {
    const all = await Promise.allSettled(failures.length > 0 ? [] : part.map(importLine))
    for (const one of all) if (one.status === 'rejected') failures.push(one.reason)
    return all.filter((one) => one.status === 'fulfilled').map(({ value }) => value)
  }
  const options = { concurrency: partsAtOnce, highWaterMark: 0 }
  yield* Readable.from(inParts(limited())).map(importPart, options)
  if (failures.length > 0 || unreadable) throw failures[0] ?? unreadable
}
