import type { Command } from 'commander'
import { highestMaxWebhooks, maxCounted, type Tenant } from '../../base/api/tenant.ts'
import type { Erasure } from '../../client/tenants.ts'
import { confirm } from '../confirm.ts'
import type { Cli } from '../io.ts'
import { numberOrNone } from '../options.ts'
import { cell, count, serverCommand, userOption, type Call } from '../server-command.ts'
import type { Style } from '../style.ts'
import { counted } from '../../base/errors/text.ts'

const examples = `
A tenant is one of your customers, named by your own id. You don't have to create it: it is
listed once it has a webhook or an API key, or after "put".

Examples:
  $ millrace tenants put org_123 --description 'Acme Ltd.'
  $ millrace tenants suspend org_123`

/** `millrace tenants list | show | put | suspend | resume | revoke-links | erase` */
export function addTenants(program: Command, cli: Cli): void {
  const tenants = program
    .command('tenants')
    .summary('list, suspend, resume and erase your customers')
    .description('Lists, creates, suspends, resumes and erases tenants.')
    .helpCommand(false)
    .addHelpText('after', examples)
  serverCommand(tenants, cli, 'list', ({ client, list, style }) =>
    list({
      page: (range) => client.tenants.list(range),
      items: (page) => page.tenants,
      head: ['tenant', 'description', 'state', 'webhooks', 'failing', 'dead', 'keys', 'last event'],
      row: (tenant) => [
        cell(tenant.name),
        cell(tenant.description),
        stateOf(tenant, style),
        count(tenant.webhooks, String, maxCounted),
        count(tenant.failing, style.yellow, maxCounted),
        count(tenant.dead, style.red, maxCounted),
        count(tenant.keys, String, maxCounted),
        cell(tenant.lastEventAt),
      ],
      none: 'There are no tenants. `millrace tenants --help` explains when one is listed.',
    }),
  ).description('List the tenants, and whether their webhooks work.')
  serverCommand(tenants, cli, 'show <tenant>', async ({ client, options, show }, tenant: string) =>
    show(await client.tenants.get(tenant, options)),
  ).description('Show a tenant.')
  serverCommand(tenants, cli, 'put <tenant>', put)
    .description('Create a tenant, or change its description or its limit of webhooks.')
    .option('--description <text>', 'a name or a note (default: unchanged)')
    .option(
      '--max-webhooks <n>',
      "its portal links and keys can't create more webhooks than this, or none for 500 on each stream (default: unchanged)",
      numberOrNone(0, highestMaxWebhooks),
    )
  serverCommand(tenants, cli, 'suspend <tenant>', async ({ client, asUser, done }, tenant: string) => {
    const suspended = await client.tenants.suspend(tenant, asUser)
    done(suspended, `suspended ${cell(tenant)}${withoutWebhooks(suspended)}`)
  })
    .description('Stop all deliveries to a tenant. Its events wait, as long as their stream keeps them.')
    .addOption(userOption())
  serverCommand(tenants, cli, 'resume <tenant>', async ({ client, asUser, done }, tenant: string) =>
    done(await client.tenants.resume(tenant, asUser), `resumed ${cell(tenant)}`),
  )
    .description('Resume deliveries where they stopped.')
    .addOption(userOption())
  serverCommand(tenants, cli, 'revoke-links <tenant>', async ({ client, options, done }, tenant: string) => {
    const found = await client.tenants.revokeLinks(tenant, options)
    done(found, `revoked the links and tokens of ${cell(tenant)}${withoutWebhooks(found)}`)
  }).description("End a tenant's portal links and tokens within 10 seconds. Its API keys and webhooks stay.")
  serverCommand(tenants, cli, 'erase <tenant>', erase)
    .description('Delete a tenant for good, with its events, webhooks and keys.')
    .option('--yes', "don't ask for confirmation")
}

async function put(
  { client, options, flags, done }: Call<{ description?: string; maxWebhooks?: number | 'none' }>,
  tenant: string,
): Promise<void> {
  const { maxWebhooks, ...others } = flags
  const limit = maxWebhooks !== undefined && { maxWebhooks: maxWebhooks === 'none' ? null : maxWebhooks }
  done(await client.tenants.put(tenant, { ...others, ...limit }, options), `put ${cell(tenant)}`)
}

/** Any name is accepted, so this is how a typo shows. */
function withoutWebhooks({ webhooks }: Tenant): string {
  return webhooks === 0 ? ', which has no webhooks' : ''
}

function stateOf({ erasingSince, suspendedAt }: Tenant, style: Style): string {
  if (erasingSince !== null) return style.red('being erased')
  return suspendedAt === null ? style.green('active') : style.yellow('suspended')
}

/** Repeats the request until nothing is left, and shows the progress. */
async function erase(
  { cli, client, options, flags, done }: Call<{ yes?: boolean }>,
  tenant: string,
): Promise<void> {
  const warning = `This deletes the tenant ${cell(tenant)} for good, with its events, webhooks and keys.`
  if (flags.yes !== true) await confirm(cli.io, warning, tenant)
  // only the first response's warning counts: the clean-up may have finished before a later one
  const erased: Erasure = await client.tenants.erase(tenant, options)
  while (!erased.done) {
    const step = await client.tenants.erase(tenant, options)
    erased.done = step.done
    erased.events += step.events
    erased.webhooks += step.webhooks
  }
  done(
    erased,
    `erased ${cell(tenant)}: ${counted(erased.events, 'event')}, ${counted(erased.webhooks, 'webhook')}`,
  )
}
