import type { Command } from 'commander'
import type { Cli } from '../io.ts'
import { wholeNumber } from '../options.ts'
import { serverCommand, type Call } from '../server-command.ts'

const ttl = wholeNumber(100, 86_400_000)

const examples = `
Examples:
  $ millrace locks acquire nightly --ttl-ms 60000 --json
  $ millrace locks renew nightly <token> --ttl-ms 60000
  $ millrace locks release nightly <token>`

/** `millrace locks acquire | renew | release | show` */
export function addLocks(program: Command, cli: Cli): void {
  const locks = program
    .command('locks')
    .summary('acquire, renew, release and show locks')
    .description('Acquires, renews, releases and shows locks.')
    .helpCommand(false)
    .addHelpText('after', examples)
  type Flags = { ttlMs: number; waitMs?: number }
  serverCommand(locks, cli, 'acquire <name>', async (call: Call<Flags>, name: string) =>
    call.show(await call.client.lock(name).acquire({ ...call.flags, ...call.options })),
  )
    .description('Acquire a lock. The token proves that it is yours; the fence grows with each holder.')
    .requiredOption('--ttl-ms <ms>', 'how long it is held unless renewed', ttl)
    .option('--wait-ms <ms>', 'how long to wait for it (default: not at all)', wholeNumber(0, 30_000))
  serverCommand(
    locks,
    cli,
    'renew <name> <token>',
    async (call: Call<Flags>, name: string, token: string) => {
      const until = await call.client.lock(name).renew(token, { ...call.flags, ...call.options })
      call.done({ until }, `${name} is yours until ${until}`)
    },
  )
    .description('Extend a lock.')
    .requiredOption('--ttl-ms <ms>', 'how long the lock is held from now on', ttl)
  serverCommand(locks, cli, 'release <name> <token>', async (call, name: string, token: string) => {
    await call.client.lock(name).release(token, call.options)
    call.done({ released: true }, `released ${name}`)
  }).description('Release a lock.')
  serverCommand(locks, cli, 'show <name>', async ({ client, options, show }, name: string) =>
    show(await client.lock(name).state(options)),
  ).description('Show whether a lock is held, and until when.')
}
