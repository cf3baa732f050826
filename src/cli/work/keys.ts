import type { Command } from 'commander'
import type { ApiKey, KeyChange, NewKey } from '../../base/api/key.ts'
import type { Cli } from '../io.ts'
import { list } from '../options.ts'
import { cell, forTenants, serverCommand, userOption, type Call } from '../server-command.ts'

const notes = `
Scopes are independent: manage does not include read, work or publish.
  publish  publish events, send messages, take locks
  read     read and follow events, view runs and messages
  work     claim and settle messages
  manage   webhooks, keys, schedules, trim, erase, redrive

Examples:
  $ millrace keys create shop --scopes publish,read
  $ millrace keys create acme --scopes read,manage --tenant org_123 --streams events
  $ millrace keys update key_… --streams events,invoices
  $ millrace keys revoke key_…`

/** `millrace keys create | list | update | revoke` */
export function addKeys(program: Command, cli: Cli): void {
  const keys = program
    .command('keys')
    .summary('create, list, change and revoke API keys')
    .description('Creates, lists, changes and revokes API keys.')
    .helpCommand(false)
    .addHelpText('after', notes)
  serverCommand(keys, cli, 'create', create)
    .description('Create a key. It is printed only once.')
    .argument('<name>', 'what the API key is for')
    .requiredOption('--scopes <scopes>', 'any of publish, read, work and manage, separated by commas', list)
    .option('--streams <streams>', "the streams of a tenant's key, separated by commas", list)
    .option('--stream-prefix <prefix>', 'only streams whose name begins with this')
    .option('--tenant <tenant>', 'only what belongs to this tenant. Needs --streams or --stream-prefix')
  serverCommand(keys, cli, 'list', ({ client, list }) =>
    list({
      page: (range) => client.keys.list(range),
      items: (page) => page.keys,
      head: ['id', 'name', 'scopes', 'streams', 'tenant', 'created'],
      row: (key) => [
        key.id,
        cell(key.name),
        key.scopes.join(','),
        streamsText(key),
        cell(key.tenant),
        key.createdAt,
      ],
      none: 'There are no API keys. To create one, see `millrace keys create --help`.',
    }),
  ).description('List the keys, without their secrets.')
  serverCommand(keys, cli, 'update', update)
    .description("Change a key's streams or scopes. All servers follow within 10 seconds.")
    .argument('<id>', "the API key's id")
    .option(
      '--streams <streams>',
      "replace the streams or the prefix of a tenant's key (default: unchanged)",
      list,
    )
    .option('--scopes <scopes>', 'replace its scopes (default: unchanged)', list)
    .addOption(userOption())
  serverCommand(keys, cli, 'revoke', async ({ client, asUser, done }, id: string) => {
    await client.keys.revoke(id, asUser)
    done({ id, revoked: true }, `revoked ${id}`)
  })
    .description('Revoke a key. All servers reject it within 10 seconds.')
    .addOption(userOption())
    .argument('<id>', "the API key's id")
}

async function create(
  { client, options, flags, done, style }: Call<Omit<NewKey, 'name'>>,
  name: string,
): Promise<void> {
  const key = await client.keys.create({ name, ...flags }, options)
  const secret = `  key  ${key.key} ${style.dim('(shown only once)')}`
  done(key, `created ${style.bold(key.id)} (${key.scopes.join(', ')}) ${forTenants(key, style)}\n${secret}`)
}

async function update({ client, asUser, flags, done, style }: Call<KeyChange>, id: string): Promise<void> {
  const key = await client.keys.update(id, flags, asUser)
  const streams = key.streams === null ? '' : `, on ${streamsText(key)}`
  done(key, `updated ${style.bold(key.id)} (${key.scopes.join(', ')}) ${forTenants(key, style)}${streams}`)
}

function streamsText({ streams, streamPrefix }: ApiKey): string {
  if (streams !== null) return cell(streams.join(',') || '(none)')
  return streamPrefix === null ? '–' : `${cell(streamPrefix)}*`
}
