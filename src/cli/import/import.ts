import type { Command } from 'commander'
import { invalidInput, isMillraceError, MillraceError } from '../../errors/millrace-error.ts'
import { parseJson } from '../../json/scan.ts'
import { placeName, readEntries, type Entry } from '../files/entries.ts'
import { openSource, type Source } from '../files/source.ts'
import type { Cli } from '../io.ts'
import { createProgress } from '../publish/progress.ts'
import { cell, counted, serverCommand, type Call } from '../server-command.ts'
import { readEndpoint } from './endpoints.ts'
import { createImporter, type ImportFlags, type Result } from './importer.ts'
import { mapAhead } from './map-ahead.ts'

const help = `
The file has one endpoint per line, as the API of Svix or Outpost lists it, with its
tenant and secret. The guide "Move from Svix, Outpost, pg-boss or QStash" has a script
that makes it. The tenant is in "app" (Svix), "tenant_id" (Outpost) or "tenant".
A JSON array works, too, and - reads stdin. Warnings name what a customer could notice.

Running it again creates only what is missing: each webhook has the id of its endpoint
in its metadata, as importedFrom. Endpoints that are disabled become paused webhooks.

Examples:
  $ millrace import events endpoints.ndjson --dry-run
  $ millrace import events endpoints.ndjson --paused`

/** A row of the report. */
interface Outcome extends Omit<Result, 'warning'> {
  line: number
  origin: string
  tenant: string | null
  url: string
  warnings?: string[]
}

/** Each takes some memory, so that repeats are found. */
const maxEndpoints = 500_000
const requestsAtOnce = 8
/** The report is printed in parts, each with at most this much of the file. */
const [partRows, partBytes] = [1000, 1024 * 1024]

/** `millrace import <stream> <file>` */
export function addImport(program: Command, cli: Cli): void {
  serverCommand(program, cli, 'import <stream> <file>', importAll)
    .summary('create webhooks from the endpoints of Svix or Outpost')
    .description('Creates webhooks from the endpoints of Svix or Outpost.')
    .option('--dry-run', 'create nothing, and print what would be created')
    .option('--paused', 'create all of them paused')
    .option('--allow-no-tenant', 'accept lines without a tenant: they receive the events of all tenants')
    .addHelpText('after', help)
}

async function importAll(call: Call<ImportFlags>, stream: string, file: string): Promise<void> {
  const { io } = call.cli
  const source = await openSource(io, file)
  const progress = createProgress(io, { name: stream, total: source.totalBytes, unit: 'endpoints' })
  const counts = { all: 0, failed: 0, warned: 0 }
  const outcomes: Outcome[] = []
  let [printedBytes, isComplete] = [0, false]
  try {
    for await (const { end, ...outcome } of outcomesOf(call, stream, source)) {
      outcomes.push(outcome)
      if (outcome.result === 'failed') counts.failed += 1
      if (outcome.warnings) counts.warned += 1
      progress.update({ done: end, events: ++counts.all })
      if (end - printedBytes < partBytes && outcomes.length < partRows) continue
      printedBytes = end
      progress.clear()
      await print(call, outcomes.splice(0))
    }
    isComplete = true
  } finally {
    progress.clear()
    if (outcomes.length > 0 || (isComplete && counts.all === 0)) await print(call, outcomes)
    if (counts.warned > 0) io.stderr.write(`${counted(counts.warned, 'endpoint')} with warnings\n`)
    if (counts.failed > 0) io.stderr.write(`${counted(counts.failed, 'endpoint')} could not be imported\n`)
    if (!isComplete && counts.all > 0)
      io.stderr.write(
        `Stopped after ${counted(counts.all, 'endpoint')}. Another run creates only what is missing.\n`,
      )
  }
  if (counts.failed > 0) call.cli.exitCode = 1
}

async function* outcomesOf(
  call: Call<ImportFlags>,
  stream: string,
  source: Source,
): AsyncGenerator<Outcome & Pick<Entry, 'end'>, void, undefined> {
  const importOne = await createImporter(call, stream)
  let read = 0
  yield* mapAhead(readEntries(source), requestsAtOnce, (entry) => {
    if (call.options.signal.aborted) throw new MillraceError('ABORTED', 'stopped')
    if (++read > maxEndpoints)
      throw invalidInput(
        placeName(entry),
        `is over the limit of ${maxEndpoints} endpoints: split the file there`,
      )
    const endpoint = readEndpoint(valueOf(entry), call.flags.allowNoTenant ?? false)
    const { origin, tenant, url } = endpoint
    return importOne(endpoint).then(({ warning, ...result }) => {
      const warnings = warning === undefined ? endpoint.warnings : [warning, ...endpoint.warnings]
      return {
        ...{ line: entry.line, end: entry.end, origin, tenant, url, ...result },
        ...(result.result !== 'failed' && warnings.length > 0 && { warnings }),
      }
    })
  })
}

function valueOf(entry: Entry): unknown {
  try {
    return parseJson(entry.text, placeName(entry))
  } catch (error) {
    if (!isMillraceError(error) || error.code !== 'INVALID_JSON') throw error
    // the parser quotes the text around an unexpected token, which may be a password
    const message = error.message.replace(
      /: (?:Unexpected token|JSON Parse error|").*/s,
      ': unexpected token',
    )
    throw new MillraceError(error.code, message)
  }
}

async function print({ cli, list, style }: Call<ImportFlags>, outcomes: Outcome[]): Promise<void> {
  const paint = { created: style.green, new: style.green, exists: String, failed: style.red }
  await list({
    page: async () => ({ outcomes, next: null }),
    items: (page) => page.outcomes,
    head: ['result', 'tenant', 'url', 'webhook', 'problem'],
    row: ({ result, tenant, url, id, problem, warnings, line }) => [
      paint[result](result),
      // a refused value can have any length, and all rows are padded to it
      ...[tenant?.slice(0, 128), url.slice(0, 2048), id].map(cell),
      warnings
        ? style.yellow(cell(`warning: ${warnings.join('; ')}`))
        : cell(problem && `${problem} (line ${line})`),
    ],
    none: 'The file has no endpoints.',
  })
  await cli.io.stdout.drained()
}
