import type { Command } from 'commander'
import type { Cli } from './io.ts'
import type { AdoptFlags } from './run-adopt.ts'

const notes = `
A branch or a restored copy of a database has the webhooks, due retries, schedules and
leased work of its original. Until it is adopted, nothing is delivered, fired or claimed
there.

It works on DATABASE_URL, in one transaction: the database gets the name and a new
installation id (so webhook ids differ from the original's), every lease ends, and active
webhooks and queues with a target are paused. Look at their URLs before you resume any.

For a copy. Give its processes the same name, and never the original's:
  $ millrace adopt --environment staging

To name the original database, or after you have moved or upgraded it:
  $ millrace adopt --environment production --keep-identity

After you have restored production from a backup or a Neon snapshot:
  $ millrace adopt --restored`

/** `millrace adopt` */
export function addAdopt(program: Command, cli: Cli): void {
  program
    .command('adopt')
    .summary('assign a branched or restored database to an environment')
    .description('Assigns a branched or restored database to an environment.')
    .option('--environment <name>', 'the environment (default: MILLRACE_ENVIRONMENT, or the one it has)')
    .option(
      '--keep-webhooks',
      "keep webhooks and queue targets active, although they call the original's endpoints",
    )
    .option('--keep-identity', 'for the original: keep its installation id, leases and webhooks')
    .option('--restored', 'for a backup that replaces the original: keep its identity, skip lost offsets')
    .option('--again', 'adopt it again, even if it belongs to the environment already')
    .option('--dry-run', 'print what it would do, and change nothing')
    .addHelpText('after', notes)
    .action(async (flags: AdoptFlags) => {
      // the drivers take a while to load, and commands without a database don't need them
      const { runAdopt } = await import('./database-commands.ts')
      await runAdopt(cli.io, flags)
    })
}
