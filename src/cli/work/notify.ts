import type { Command } from 'commander'
import type { Cli } from '../io.ts'
import { cell, serverCommand } from '../server-command.ts'

/** `millrace notify <channel> <payload>` */
export function addNotify(program: Command, cli: Cli): void {
  serverCommand(program, cli, 'notify', async (call, channel: string, payload: string) => {
    await call.client.notify(channel, payload, call.options)
    call.done({ notified: true }, `notified ${call.style.bold(cell(channel))}`)
  })
    .summary('notify a channel')
    .description('Sends a notification to everyone who is listening to a channel. It is not stored.')
    .argument('<channel>')
    .argument('<payload>', 'any text, at most 7999 bytes')
}
