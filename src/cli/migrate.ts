import type { Command } from 'commander'
import type { Cli } from './io.ts'
import type { MigrateFlags } from './run-migrate.ts'

const notes = `
It uses DATABASE_URL_UNPOOLED, or DATABASE_URL, and the schema MILLRACE_SCHEMA. Any number
of processes can run it at once, also through a pooler. It deletes no data, except that
--yes ends the API keys and subscriptions that span databases. With --role, it
also grants what \`millrace grants\` prints. Roles that have those grants already get what
the new version needs. First stop all processes older than the previous release.`

/** `millrace migrate` */
export function addMigrate(program: Command, cli: Cli): void {
  program
    .command('migrate')
    .summary('create the tables, or bring them up to this version')
    .description('Creates the tables, or brings them up to this version.')
    .option('--dry-run', 'print the plan, including grants, and change nothing')
    .option(
      '--deploy',
      'fail unless the environment, not a .env file, names the database, or if a Worker may not send and has no forwarder',
    )
    .option('--role <role>', 'grant this role what Millrace needs')
    .option('--yes', 'confirm that a database which was one of several becomes an installation of its own')
    .addHelpText('after', notes)
    .action(async ({ dryRun = false, deploy = false, role, yes = false }: Partial<MigrateFlags>) => {
      // the drivers take a while to load, and commands without a database don't need them
      const { runMigrate } = await import('./database-commands.ts')
      await runMigrate(cli.io, { dryRun, deploy, role, yes })
    })
}
