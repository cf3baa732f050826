import type { Command } from 'commander'
import type { Cli } from '../io.ts'
import type { InitFlags } from './run-init.ts'

const notes = `
Run it in the folder with your app's package.json. It knows Next.js, Cloudflare Workers,
Hono, Express and plain Node. It shows its changes and asks before it writes. It only adds
to your files, installs nothing, and doesn't connect to your database. You can run it again.`

/** `millrace init` */
export function addInit(program: Command, cli: Cli): void {
  program
    .command('init')
    .summary('add Millrace to the app in this folder')
    .description('Adds Millrace to an app: its file, the routes, keys, and a migration for each deploy.')
    .option('-y, --yes', "don't ask")
    .option('--dry-run', 'show the changes, and write nothing')
    .addHelpText('after', notes)
    .action(async (flags: InitFlags) => {
      const { runInit } = await import('./run-init.ts')
      await runInit(cli.io, flags)
    })
}
