import type { Command } from 'commander'
import { counted } from '../base/errors/text.ts'
import { confirm } from './confirm.ts'
import type { Cli } from './io.ts'
import { cell, serverCommand, type Call } from './server-command.ts'
import { usageError } from './usage-error.ts'

/** `millrace erase` */
export function addErase(program: Command, cli: Cli): void {
  serverCommand(program, cli, 'erase <stream> <offsets...>', erase)
    .summary('delete events, with their deliveries and runs')
    .description('Deletes single events for good, with their deliveries and the runs that they have started.')
    .option('--yes', "don't ask for confirmation")
    .addHelpText('after', '\nExample:\n  $ millrace erase orders 5731 5732')
}

async function erase(
  { cli, client, options, flags, done }: Call<{ yes?: boolean }>,
  name: string,
  given: string[],
): Promise<void> {
  const wrong = given.find((text) => !/^[1-9]\d*$/.test(text))
  if (wrong !== undefined)
    throw usageError(`${cell(wrong)} is not an offset: pass whole numbers from 1, with spaces between them`)
  const stream = client.stream(name)
  // fails for a misspelled name, which would look like events that are gone
  await stream.info(options)
  const warning = `This deletes ${counted(given.length, 'event')} of ${cell(name)} for good, with all deliveries and runs.`
  if (flags.yes !== true) await confirm(cli.io, warning, name)
  const erased = { done: false, events: 0 }
  while (!erased.done) {
    const step = await stream.erase(given.map(Number), options)
    erased.done = step.done
    erased.events += step.events
  }
  const missing = new Set(given).size - erased.events
  const rest =
    missing > 0 ? `. Not found: ${counted(missing, 'event')}, gone already or with another offset` : ''
  done(erased, `erased ${counted(erased.events, 'event')} of ${cell(name)}, and all copies${rest}`)
}
