import type { Command } from 'commander'
import type { Cli } from '../io.ts'
import { cell, serverCommand, userOption } from '../server-command.ts'
import { nameWarning } from './name-warning.ts'

const notes = `
Agents connect to /mcp, with an API key that has the scope read, or to /mcp/KEY where they
cannot send one. They see the streams that you open, and nothing else. To end what an agent
subscribed to, revoke its key, or delete the webhook.

Examples:
  $ millrace agents open orders
  $ millrace keys create chatgpt --scopes read`

/** `millrace agents open | close | list` */
export function addAgents(program: Command, cli: Cli): void {
  const agents = program
    .command('agents')
    .summary('let AI agents subscribe to streams')
    .description('Opens streams to AI agents, and lists what they subscribed to.')
    .helpCommand(false)
    .addHelpText('after', notes)
  serverCommand(agents, cli, 'open <stream>', async ({ client, options, done }, stream: string) => {
    await client.stream(stream).openToAgents(true, options)
    done({ stream, agents: true }, `agents may read ${cell(stream)} and subscribe to it`)
  }).description('Let agents read a stream and subscribe to it.')
  serverCommand(agents, cli, 'close <stream>', async ({ client, options, asUser, done }, stream: string) => {
    const check = await nameWarning(client.stream(stream).info(options))
    await client.stream(stream).openToAgents(false, asUser)
    done(
      { stream, agents: false, ...check },
      `${cell(stream)} is closed to agents, and their subscriptions have ended`,
    )
  })
    .description('Close a stream to agents, which ends their subscriptions.')
    .addOption(userOption())
  serverCommand(agents, cli, 'list', ({ client, list }) =>
    list({
      page: (range) => client.webhooks.list({ ...range, agents: true }),
      items: (page) => page.webhooks,
      head: ['webhook', 'owner', 'stream', 'arguments', 'state', 'until', 'url'],
      row: ({ id, agent, stream, state, suspended, url }) => [
        id,
        ...[
          agent?.owner,
          stream,
          agent?.arguments,
          state === 'active' && suspended ? 'suspended' : state,
          agent?.expiresAt,
          url,
        ].map(cell),
      ],
      none: 'No agent has subscribed. To connect one, see `millrace agents --help`.',
    }),
  ).description('List the subscriptions of agents.')
}
