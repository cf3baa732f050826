import { InvalidArgumentError, type Command } from 'commander'
import type { CancelScope, RetryPoint, RunAddress, RunSelection } from '../../base/api/run.ts'
import { MillraceError } from '../../base/errors/millrace-error.ts'
import { tenantField } from '../../base/errors/tenant-or-all.ts'
import { assertExactNumbers, checkJson } from '../check-json.ts'
import type { Cli } from '../io.ts'
import { shortError } from '../printable.ts'
import { cell, serverCommand, type Call } from '../server-command.ts'
import { retryAll } from './run-failures.ts'
import { printAttempts, printLogs } from './run-logs.ts'

const refusals = {
  duplicate: 'the run already has a signal of this name',
  late: 'the wait for this signal has timed out',
  ended: 'the run has already ended',
}

/** `millrace jobs get | steps | logs | attempts | signal | cancel | cancel-all | retry | retry-all` */
export function addRunCommands(jobs: Command, cli: Cli): void {
  const add = (name: string, act: Parameters<typeof serverCommand>[3]): Command =>
    serverCommand(jobs, cli, `${name} <job>`, (call: Call<{ tenant?: string }>, ...args) => {
      const options = { ...call.options, ...tenantField(call.flags.tenant) }
      return act({ ...call, options } as Call<never>, ...args)
    })
      .argument('<run>', 'the id of the run, or "key:" and its dedupe key', address)
      .option('--tenant <tenant>', 'only a run of this tenant; needed if several have the dedupe key')
  add('get', get).description('Show a run with its input, progress and result.')
  add('steps', steps)
    .description('List the steps of a run.')
    .option('--name <name>', 'only this step, with all of its result')
    .option('--from-step <name>', 'only the steps that a retry from this one runs again')
  add('logs', printLogs).description('Print the lines that a run has logged.')
  add('attempts', printAttempts)
    .description('Print the last failed attempts of a run, with their stacks.')
    .option('--source-map <file>', 'show the lines of your source, with the map of the bundle that ran')
  add('signal', signal)
    .description('Send a signal to a run.')
    .argument('<name>', "the signal's name, as in step.waitFor")
    .argument('[value]', 'the value that the run receives, as JSON', 'null')
  add('cancel', cancel)
    .description('Cancel a run, or the children that it has left behind.')
    .option('--called-runs', 'also cancel the runs of its step.call, at any depth')
  serverCommand(jobs, cli, 'cancel-all <job>', cancelAll)
    .description(
      'Cancel the unfinished runs of an ordering key or a tenant, and the runs that they have called.',
    )
    .option('--key <key>', 'cancel the runs with this ordering key')
    .option('--tenant <tenant>', 'cancel the runs of this tenant')
    .option('--no-called-runs', 'let the runs of their step.call go on')
  add('retry', retry)
    .description('Continue a failed run at its failed step, or start its next attempt now.')
    .option('--from-step <name>', 'run this step again, and all that were saved after it')
  serverCommand(jobs, cli, 'retry-all <job>', retryAll)
    .description('Continue the failed runs of a job, each at the step that failed.')
    .option('--error <text>', 'only the groups of `jobs failures` whose error contains this text')
    .addHelpText(
      'after',
      '\nGroups ignore the ids in errors: --error with an id retries a whole group, or nothing.',
    )
}

function address(text: string): RunAddress {
  if (text.startsWith('key:')) return { dedupeKey: text.slice('key:'.length) }
  if (/^\d{1,15}$/.test(text)) return Number(text)
  throw new InvalidArgumentError('It must be an id, or "key:" and a dedupe key.')
}

async function get({ client, options, show }: Call, job: string, run: RunAddress): Promise<void> {
  show(await client.job(job).get(run, options))
}

function steps(
  { client, options, flags, list }: Call<{ name?: string } & RetryPoint>,
  job: string,
  run: RunAddress,
): Promise<void> {
  return list({
    page: async () => ({ steps: await client.job(job).steps(run, { ...flags, ...options }), next: null }),
    items: (page) => page.steps,
    head: ['step', 'kind', 'state', 'attempts', 'started', 'last error', 'result', 'called run'],
    row: ({ name, kind, state, attempts, startedAt, error, result, shortened, child }) =>
      [
        name,
        kind,
        state,
        attempts,
        startedAt,
        shortError(error),
        result ?? (shortened ? '(see --name)' : null),
        child && `${child.job} ${child.id}`,
      ].map(cell),
    none: 'No steps were found.',
  })
}

async function signal(
  { cli, client, options, done }: Call,
  job: string,
  run: RunAddress,
  name: string,
  value: string,
): Promise<void> {
  const checked = checkJson(value, 'value')
  assertExactNumbers(value, 'value')
  // Read first, because the signal moves the run on. A key that may send signals need not be allowed to read.
  const before = await client
    .job(job)
    .steps(run, options)
    .catch(() => [])
  const awaited = before
    .filter(({ kind, state }) => kind === 'signal' && state === 'waiting')
    .map((step) => step.name)
  const outcome = await client.job(job).signal(run, name, checked, options)
  if (outcome !== 'accepted') throw new MillraceError('CONFLICT', refusals[outcome])
  done({ outcome }, `sent the signal ${cell(name)}`)
  if (awaited.length > 0 && !awaited.includes(name))
    cli.io.stderr.write(
      `The run waits for ${awaited.map(cell).join(', ')}, not for ${cell(name)}. It keeps your signal in case it needs it later.\n`,
    )
}

async function cancel(
  { client, options, flags, done }: Call<CancelScope>,
  job: string,
  run: RunAddress,
): Promise<void> {
  const { calledRuns } = flags
  if (!(await client.job(job).cancel(run, { ...options, calledRuns })))
    throw new MillraceError('CONFLICT', refusals.ended)
  done({ cancelled: true }, 'cancelled the run')
}

async function cancelAll(
  { client, options, flags, done }: Call<Partial<RunSelection> & CancelScope>,
  job: string,
): Promise<void> {
  const { key, tenant, calledRuns } = flags
  if (key === undefined && tenant === undefined)
    throw new MillraceError('INVALID_INPUT', 'pass --key, --tenant, or both')
  const selection = {
    ...(key !== undefined && { key }),
    ...(tenant !== undefined && { tenant }),
  } as RunSelection
  const cancelled = await client.job(job).cancelAll(selection, { ...options, calledRuns })
  done({ cancelled }, `cancelled ${cancelled} ${cancelled === 1 ? 'run' : 'runs'}`)
}

async function retry(
  { cli, client, options, flags, done }: Call<RetryPoint>,
  job: string,
  run: RunAddress,
): Promise<void> {
  const { fromStep } = flags
  // a key that may retry need not be allowed to read
  const before = await client
    .job(job)
    .get(run, options)
    .catch(() => undefined)
  if (!(await client.job(job).retry(run, { ...options, fromStep })))
    throw new MillraceError(
      'CONFLICT',
      `the run has not failed${fromStep === undefined ? ' and waits for no attempt' : ''}, or its dead letter was deleted`,
    )
  done({ retried: true }, 'the run continues')
  const advised = before?.retry?.fromStep
  if (fromStep === undefined && typeof advised === 'string')
    cli.io.stderr.write(
      `Unless its code has changed, it fails again, because a step has started after ${cell(advised)}. Then retry with --from-step.\n`,
    )
}
