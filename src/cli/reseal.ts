import type { Command } from 'commander'
import type { Cli } from './io.ts'

const notes = `
To change the encryption key, finish each step in all processes before you begin the next:

1. Put the old and the new key into MILLRACE_PREVIOUS_ENCRYPTION_KEYS, with a comma between them.
2. Set MILLRACE_ENCRYPTION_KEY to the new key.
3. Run this command with the same settings.
4. Remove MILLRACE_PREVIOUS_ENCRYPTION_KEYS. Keep the old key for as long as its backups.

The command works on DATABASE_URL in small steps. You can stop and repeat it.`

/** `millrace reseal` */
export function addReseal(program: Command, cli: Cli): void {
  program
    .command('reseal')
    .summary('re-encrypt webhook secrets with the current key')
    .description(
      'Re-encrypts webhook secrets that are stored under an earlier key, or unencrypted, such as an authorization header in `headers`.',
    )
    .addHelpText('after', notes)
    .action(async () => {
      // the drivers take a while to load, and commands without a database don't need them
      const { runReseal } = await import('./database-commands.ts')
      cli.exitCode = await runReseal(cli.io)
    })
}
