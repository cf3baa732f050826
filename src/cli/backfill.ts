import type { Command } from 'commander'
import type { Cli } from './io.ts'

const notes = `
First watch the table, in a migration of yours:
  select millrace.watch_table('orders', columns => array['id', 'status']);

Each row becomes an event such as orders.backfilled. Your app can keep writing meanwhile.
If you stop the command, it continues from there the next time.`

/** `millrace backfill <table>` */
export function addBackfill(program: Command, cli: Cli): void {
  program
    .command('backfill')
    .summary('publish the rows that a watched table has already')
    .description('Publishes the rows that a watched table has already.')
    .argument('<table>', 'its name, with the schema if several tables have that name')
    .option('--yes', "don't ask for confirmation; without a terminal, it never asks")
    .addHelpText('after', notes)
    .action(async (table: string, flags: { yes?: boolean }) => {
      const { runBackfill } = await import('./database-commands.ts')
      await runBackfill(cli, table, flags)
    })
}
