import type { Command } from 'commander'
import type { Cli } from '../io.ts'
import type { InitFlags } from './run-init.ts'

const notes = `
Run it in the folder with your app's package.json. It knows Next.js, SvelteKit, React Router,
TanStack Start, Nuxt, NestJS, Fastify, Express, Hono, Workers and plain Node. In a workspace,
run it first in the package that holds the jobs, if they are shared, and then in each app.

It shows its changes and asks before it writes. It only adds to your files, installs nothing,
and doesn't connect to your database. You can run it again. One of the changes adds a few
lines to AGENTS.md, which tell coding assistants where the manual is.`

/** `millrace init` */
export function addInit(program: Command, cli: Cli): void {
  program
    .command('init')
    .summary('add Millrace to the app in this folder')
    .description('Adds Millrace to an app: its file, the routes, keys, and a migration for each deploy.')
    .option('-y, --yes', "don't ask for confirmation")
    .option('--dry-run', 'show the changes, and write nothing')
    .addHelpText('after', notes)
    .action(async (flags: InitFlags) => {
      const { runInit } = await import('./run-init.ts')
      await runInit(cli.io, flags)
    })
}
