import type { Command } from 'commander'
import type { Cli } from '../io.ts'
import { cell, serverCommand, type Call } from '../server-command.ts'

/** `millrace workers` */
export function addWorkers(program: Command, cli: Cli): void {
  serverCommand(program, cli, 'workers', listWorkers)
    .summary('list the processes that do the work')
    .description(
      'Lists the forwarders and started apps that work on the database, and when drains (serverless invocations) last ran. Reports the jobs that none of them runs.',
    )
    .addHelpText('after', '\nExamples:\n  $ millrace workers\n  $ millrace workers --json')
}

async function listWorkers({ cli, client, options, list }: Call): Promise<void> {
  await list({
    page: async () => ({ workers: await client.workers(options), next: null }),
    items: ({ workers }) => workers,
    head: ['worker', 'state', 'last seen', 'version', 'app', 'deployment', 'jobs'],
    row: ({ name, state, lastSeenAt, version, app, deployment, jobs }) =>
      [name, state, lastSeenAt, version, app, deployment, jobs.join(', ') || null].map(cell),
    none: 'No forwarder or started app is connected, and no drain has run.',
  })
  for (const { name, isDue } of await client.unattendedJobs(options))
    cli.io.stderr.write(
      `No process runs ${cell(name)}${isDue ? ', and runs are due' : '. Nothing is due'}.\n`,
    )
}
