import type { Command } from 'commander'
import type { RunFilter } from '../../base/api/job.ts'
import { runStates } from '../../base/api/run.ts'
import type { Cli } from '../io.ts'
import { oneOf, wholeNumber } from '../options.ts'
import { shortError } from '../printable.ts'
import { cell, count, serverCommand, type Call } from '../server-command.ts'
import { addRunCommands } from './run-commands.ts'
import { listFailures } from './run-failures.ts'

const examples = `
Your app declares jobs with app.job. A run is named by its id, or by "key:" and its dedupe key.
To pause a job or start a run, use \`millrace queues\` with the job's name.

Examples:
  $ millrace jobs runs reply --state failed
  $ millrace jobs runs --contains ticket-7
  $ millrace jobs steps reply 42
  $ millrace jobs retry-all reply --error 'timed out'
  $ millrace jobs signal reply key:ticket-7 approval '{"approved":true}'`

/** `millrace jobs list | runs | failures | get | steps | signal | cancel | cancel-all | retry` */
export function addJobs(program: Command, cli: Cli): void {
  const jobs = program
    .command('jobs')
    .summary('list jobs and their runs; signal, cancel and retry runs')
    .description('Lists jobs and their runs, and signals, cancels and retries runs.')
    .helpCommand(false)
    .addHelpText('after', examples)
  serverCommand(jobs, cli, 'list', listJobs).description('List the jobs, and how their runs do.')
  serverCommand(jobs, cli, 'runs [job]', listRuns)
    .description('List the runs of a job or a tenant, the latest first.')
    .option('--state <state>', `only this state: ${runStates.join(', ')}`, oneOf(...runStates))
    .option('--key <key>', 'only those with this ordering key or dedupe key')
    .option('--tenant <tenant>', 'only those of this tenant')
    .option('--contains <text>', 'only those with this text in their input; by itself, of all jobs')
    .option('-n, --limit <n>', 'at most this many', wholeNumber(1, 100_000), 20)
  serverCommand(jobs, cli, 'failures <job>', listFailures).description(
    'Group the failed and retrying runs of a job by their error.',
  )
  addRunCommands(jobs, cli)
}

function listJobs({ client, list, style }: Call): Promise<void> {
  return list({
    page: (range) => client.jobs(range),
    items: (page) => page.jobs,
    head: ['job', 'state', 'queued', 'running', 'waiting', 'failed', 'median ms', ''],
    row: ({ name, handled, paused, queued, running, waiting, failed, capped, recent }) => [
      cell(name),
      handled ? (paused ? style.yellow('paused') : style.green('active')) : style.red('nobody handles it'),
      ...[queued, running, waiting].map(cell),
      count(failed, style.red),
      cell(recent.medianMs),
      capped ? '(not all runs were counted)' : '',
    ],
    none: 'There are no jobs. They are listed once an app that declares them has run.',
  })
}

async function listRuns(
  { cli, client, flags, list }: Call<RunFilter>,
  job: string | undefined,
): Promise<void> {
  let isCapped = false
  await list({
    async page(range) {
      const page = await client.runs({ ...flags, job, ...range })
      isCapped ||= page.capped
      return page
    },
    items: (page) => page.runs,
    limit: flags.limit,
    head: ['id', 'job', 'state', 'tenant', 'key', 'dedupe key', 'sent', 'input', 'error'],
    row: (run) =>
      [
        run.id,
        run.job,
        run.state,
        run.tenant,
        run.key,
        run.dedupeKey,
        run.sentAt,
        shortError(run.dataPreview),
        shortError(run.error),
      ].map(cell),
    none: 'No run matches.',
  })
  if (isCapped)
    cli.io.stderr.write('Not all unfinished runs were searched: --key and --tenant find any of them.\n')
}
