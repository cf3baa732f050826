// `npm run test:hosted`: see docs/contributing/test-hosted.md. The report goes to standard output, all else to standard error.
import { describeError } from '../../../src/base/errors/describe-error.ts'
import { checkDatabase } from './check-database.ts'
import { checkExample } from './check-example.ts'
import { createChecks } from './checks.ts'
import { readInputs, type Inputs } from './inputs.ts'
import { redact } from './redact.ts'
import { reportOf } from './report.ts'

const inputs = inputsOrExit()
// drivers and apps would fill their gaps from these, which may belong to another database
for (const name of Object.keys(process.env))
  if (/^(PG|DATABASE_URL|MILLRACE_)/.test(name)) Reflect.deleteProperty(process.env, name)

const stopping = new AbortController()
const checks = createChecks({
  signal: stopping.signal,
  redact: (text) => redact(text, inputs),
  say: (line) => console.error(line),
})
// None of these may end the process before it has cleaned up. Under npm, one Ctrl-C arrives twice, and it also ends `tee`.
for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) process.on(signal, () => stopping.abort())
for (const stream of [process.stdout, process.stderr]) stream.on('error', () => {})
process.on('uncaughtException', (error) => {
  if (!stopping.signal.aborted) void checks.cleanUp('No uncaught error', () => Promise.reject(error))
})

const began = new Date()
// first, because the example's work would keep a database awake that both use
if (inputs.example) await checkExample(checks, inputs.example)
else checks.skip('Example', 'HOSTED_APP_URL is not set')
if (inputs.database) await checkDatabase(checks, inputs.database)
else checks.skip('Database', 'HOSTED_DATABASE_URL is not set')

const hasFailed = checks.results.some(({ outcome }) => outcome === 'FAILED')
const report = reportOf(checks, began, Date.now() - began.getTime())
// a check that was left behind may still wait for something
process.stdout.write(report, () => process.exit(hasFailed ? 1 : stopping.signal.aborted ? 130 : 0))

function inputsOrExit(): Inputs {
  try {
    const given = readInputs(process.env)
    if (given.database || given.example) return given
    console.error(
      'Nothing was checked: set HOSTED_DATABASE_URL or HOSTED_APP_URL. See docs/contributing/test-hosted.md.',
    )
  } catch (error) {
    console.error(describeError(error))
  }
  process.exit(2)
}
