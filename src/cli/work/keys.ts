import type { Command } from 'commander'
import type { Scope } from '../../base/api/key.ts'
import type { Cli } from '../io.ts'
import { list } from '../options.ts'
import { cell, forTenants, serverCommand, type Call } from '../server-command.ts'

const notes = `
Scopes are independent: manage does not include read or publish.
  publish  publish events, send messages, take locks
  read     read and follow events, claim and settle messages
  manage   webhooks, keys, schedules, trim, erase, redrive

Examples:
  $ millrace keys create shop --scopes publish,read
  $ millrace keys create acme --scopes read,manage --tenant org_123
  $ millrace keys revoke key_…`

/** `millrace keys create | list | revoke` */
export function addKeys(program: Command, cli: Cli): void {
  const keys = program
    .command('keys')
    .summary('create, list and revoke API keys')
    .description('Creates, lists and revokes API keys.')
    .helpCommand(false)
    .addHelpText('after', notes)
  serverCommand(keys, cli, 'create', create)
    .description('Create a key. It is printed only once.')
    .argument('<name>', 'what the API key is for')
    .requiredOption('--scopes <scopes>', 'any of publish, read and manage, separated by commas', list)
    .option('--stream-prefix <prefix>', 'only streams whose name begins with this, and nothing else')
    .option('--tenant <tenant>', 'only what belongs to this tenant')
  serverCommand(keys, cli, 'list', ({ client, list }) =>
    list({
      page: (range) => client.keys.list(range),
      items: (page) => page.keys,
      head: ['id', 'name', 'scopes', 'streams', 'tenant', 'created'],
      row: ({ id, name, scopes, streamPrefix, tenant, createdAt }) => [
        id,
        cell(name),
        scopes.join(','),
        streamPrefix === null ? '–' : `${cell(streamPrefix)}*`,
        cell(tenant),
        createdAt,
      ],
      none: 'There are no API keys. To create one, see `millrace keys create --help`.',
    }),
  ).description('List the keys, without their secrets.')
  serverCommand(keys, cli, 'revoke', async ({ client, options, done }, id: string) => {
    await client.keys.revoke(id, options)
    done({ id, revoked: true }, `revoked ${id}`)
  })
    .description('Revoke a key. All servers reject it within 10 seconds.')
    .argument('<id>', "the API key's id")
}

async function create(
  { client, options, flags, done, style }: Call<{ scopes: Scope[]; streamPrefix?: string; tenant?: string }>,
  name: string,
): Promise<void> {
  const key = await client.keys.create({ name, ...flags }, options)
  const secret = `  key  ${key.key} ${style.dim('(shown only once)')}`
  done(key, `created ${style.bold(key.id)} (${key.scopes.join(', ')}) ${forTenants(key, style)}\n${secret}`)
}
