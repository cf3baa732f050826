import type { Command } from 'commander'
import type { Cli } from '../io.ts'
import { pair, wholeNumber } from '../options.ts'
import { usageError } from '../usage-error.ts'

const notes = `
It checks the server (MILLRACE_URL) and the database (DATABASE_URL): connection,
version, migrations, identity, clocks, whether wakes arrive, what holds streams back,
work that is due and does not move, and what fills the disk. It changes nothing.
The exit code is 1 if a check fails.

With an address, it checks a deployed app instead, and only needs its root key: the
version, the migrations, which deployment is live, and that a delayed probe comes back
through the platform's queue or from a worker. The app also checks its database, and
reports what needs attention. For \`millrace serve\` or the repository's Worker, it checks
readiness, the forwarders and stalled work. The output has no secrets.

  $ MILLRACE_ROOT_KEY=… millrace doctor https://shop.example.com`

interface Flags {
  json?: boolean
  header?: Record<string, string>
  wait?: number
}

/** `millrace doctor` */
export function addDoctor(program: Command, cli: Cli): void {
  program
    .command('doctor')
    .summary('check that everything works')
    .description('Checks that everything works, and reports what does not.')
    .argument('[url]', 'the address of a deployed app')
    .option('--header <name=value>', 'send this header to the app, to pass a login; repeatable', pair)
    .option('--wait <seconds>', 'how many seconds the probe may take (default: 30)', wholeNumber(1, 3000))
    .option('--json', 'print each finding as a line of JSON')
    .addHelpText('after', notes)
    .action(async (url: string | undefined, { json = false, header, wait }: Flags) => {
      if (url === undefined && (header ?? wait) !== undefined)
        throw usageError('--header and --wait need the address of an app')
      // as in migrate: the drivers take a while to load
      const { runDoctor } = await import('./run-doctor.ts')
      await runDoctor(
        cli,
        json,
        url === undefined ? undefined : { url, headers: header ?? {}, waitMs: (wait ?? 30) * 1000 },
      )
    })
}
