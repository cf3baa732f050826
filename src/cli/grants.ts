import type { Command } from 'commander'
import type { Cli } from './io.ts'
import type { GrantsFlags } from './run-grants.ts'

const notes = `
Grant them to the role that runs Millrace. Migrations still need the role that owns the
tables:
  $ millrace grants --role app | psql "$DATABASE_URL"
  $ DATABASE_URL=postgres://app@… millrace grants --check

The role can then run Millrace and nothing else: it cannot create, change or drop tables,
and writes events through Millrace's functions only. \`migrate\` adds the grants that a new
version needs. With pg_read_all_stats, \`doctor\` can also show the statements that hold
a stream back.`

/** `millrace grants --role <role>` */
export function addGrants(program: Command, cli: Cli): void {
  program
    .command('grants')
    .summary('print or check the grants of a least-privilege role')
    .description('Prints the GRANTs for a role that can run Millrace and nothing else.')
    .option(
      '--role <role>',
      'the name of the role to print grants for; --check defaults to the one in DATABASE_URL',
    )
    .option('--schema <schema>', 'the schema that holds Millrace (default: MILLRACE_SCHEMA, or millrace)')
    .option(
      '--publish-only',
      'only the grants for publishing, for an app that publishes in its own transactions',
    )
    .option('--check', 'check which grants the role is missing; exit code 1 if any')
    .addHelpText('after', notes)
    .action(async (flags: GrantsFlags) => {
      // as in migrate: the list of tables takes a while to load
      const { checkGrants, printGrants } = await import('./database-commands.ts')
      await (flags.check === true ? checkGrants(cli, flags) : printGrants(cli.io, flags))
    })
}
