import type { Command } from 'commander'
import type { Cli } from './io.ts'
import { wholeNumber } from './options.ts'

const notes = `
An app stores its declarations when it first runs, and an older deployment never undoes
those of a newer one. So after a rollback, find the deployment that runs again, and use it:
  $ millrace deployments list
  $ millrace deployments use 7`

const idArgument = ['<id>', "the deployment's number in the list", wholeNumber(1, 2 ** 31 - 1)] as const

/** `millrace deployments` */
export function addDeployments(program: Command, { io }: Cli): void {
  const load = () => import('./database-commands.ts')
  const deployments = program
    .command('deployments')
    .summary('list what apps have declared, and roll it back')
    .description('Lists what apps have declared, and rolls it back.')
    .addHelpText('after', notes)
  deployments
    .command('list')
    .description('list deployments: the current ones, then the newest')
    .option('--limit <count>', 'how many to list', wholeNumber(1, 1000), 20)
    .option('--json', 'print one JSON object per line')
    .action(async (flags: { limit: number; json?: boolean }) => (await load()).runList(io, flags))
  deployments
    .command('use')
    .description('apply the declarations of a deployment again, after a rollback')
    .argument(...idArgument)
    .action(async (id: number) => (await load()).runChange(io, 'use', id))
  deployments
    .command('retire')
    .description('stop the crons and event triggers of an app that you have shut down')
    .argument(...idArgument)
    .action(async (id: number) => (await load()).runChange(io, 'retire', id))
}
