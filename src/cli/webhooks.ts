import { webhookProblems } from '../base/api/overview.ts'
import type { Command } from 'commander'
import { webhookCredentials } from '../base/api/webhook-auth.ts'
import { hasNull, type Schema } from '../base/api/json-schema.ts'
import {
  webhookBeginning,
  webhookChoices,
  webhookConfirmation,
  webhookSettings,
  type Webhook,
  type WebhookInput,
} from '../base/api/webhook.ts'
import { fieldsOf, kebab, withFields } from './field-options.ts'
import type { Cli } from './io.ts'
import { list } from './options.ts'
import { cell, count, forTenants, serverCommand, userOption, type Call } from './server-command.ts'
import { usageError } from './usage-error.ts'
import { addWebhookActions, holdLines, secretLines } from './webhook-actions.ts'
import type { WebhookListOptions } from '../client/types.ts'

const examples = `
Examples:
  $ millrace webhooks create orders https://example.com/hooks --types 'order.*'
  $ millrace webhooks update wh_… --timeout-ms 5000 --reset types
  $ millrace webhooks deliveries wh_… --state dead
  $ millrace webhooks redrive wh_… --since 2026-01-15T12:00:00Z`

const { stream: _, ...choices } = webhookChoices
const settings = { ...webhookSettings, ...webhookCredentials }
const changeable = { ...settings, ...webhookConfirmation }
const { url: __, ...defaulted } = settings
const creation = { ...choices, ...defaulted, ...webhookBeginning }

/** `millrace webhooks …` */
export function addWebhooks(program: Command, cli: Cli): void {
  const webhooks = program
    .command('webhooks')
    .summary('create, list and manage webhooks')
    .description('Creates, lists and manages webhooks.')
    .helpCommand(false)
    .addHelpText('after', examples)
  serverCommand(webhooks, cli, 'list', listAll)
    .description('List webhooks, with their progress and problems.')
    .option('-s, --stream <stream>', 'only those of this stream')
    .option('--tenant <id>', 'only those of this tenant')
    .option('--failing', 'only those that are disabled or currently fail every attempt')
    .option('--problem <problem>', `only those with this problem: ${webhookProblems.join(', ')} or any`)
  const create = serverCommand(webhooks, cli, 'create', createOne)
    .description('Create a webhook. Its signing secret is printed only once.')
    .argument('<stream>', webhookChoices.stream.description)
    .argument('<url>', webhookSettings.url.description)
  withFields(create, creation)
  create.addOption(userOption())
  const update = serverCommand(webhooks, cli, 'update', updateOne)
    .description('Change settings of a webhook. The others stay as they are.')
    .argument('<id>', "the webhook's id")
    .option('--reset <settings>', 'reset these settings to their defaults, such as types,rate-limit', list)
  withFields(update, changeable)
  update.addOption(userOption())
  addWebhookActions(webhooks, cli)
  serverCommand(webhooks, cli, 'show', async ({ client, options, show }, id: string) =>
    show(await client.webhooks.get(id, options)),
  )
    .description('Show the settings, state and progress of a webhook.')
    .argument('<id>', "the webhook's id")
  serverCommand(webhooks, cli, 'delete', async ({ client, asUser, done }, id: string) => {
    await client.webhooks.delete(id, asUser)
    done({ deleted: true }, `deleted ${id}`)
  })
    .description('Delete a webhook. Undelivered events are not sent.')
    .addOption(userOption())
    .argument('<id>', "the webhook's id")
}

function listAll(call: Call<WebhookListOptions>): Promise<void> {
  const { client, flags, list, style } = call
  let troubled: Map<string, Webhook['problems']> | undefined
  const paint = { active: style.green, paused: style.yellow, disabled: style.red }
  return list({
    async page(range) {
      const page = await client.webhooks.list({ ...range, ...flags })
      if (page.webhooks.length > 0 && !call.json && !flags.problem) troubled ??= await problemsById(call)
      return page
    },
    items: (page) => page.webhooks,
    head: ['id', 'stream', 'tenant', 'state', 'lag', 'retrying', 'dead', 'url', 'problems'],
    row: (webhook) => [
      webhook.id,
      cell(webhook.stream),
      cell(webhook.tenant),
      webhook.state === 'active' && webhook.suspended
        ? style.yellow('suspended')
        : paint[webhook.state](webhook.state) +
          (webhook.slowdown ? style.yellow(' (slowed)') : '') +
          (webhook.resend ? style.yellow(' (resending)') : ''),
      lagOf(webhook) + (webhook.missed > 0 ? style.red(` (${webhook.missed} missed)`) : ''),
      count(webhook.retrying, style.yellow, limitOf(webhook)),
      count(webhook.dead, style.red, limitOf(webhook)),
      cell(webhook.url),
      cell((webhook.problems ?? troubled?.get(webhook.id))?.join(',')),
    ],
    none:
      Object.keys(flags).length === 0
        ? 'There are no webhooks. To create one, see `millrace webhooks create --help`.'
        : 'There are no such webhooks.',
  })
}

/** The server only names problems in a list that is filtered by them. */
async function problemsById({
  client,
  flags,
  options,
}: Call<WebhookListOptions>): Promise<Map<string, Webhook['problems']>> {
  const found = new Map<string, Webhook['problems']>()
  let cursor: string | undefined
  do {
    const page = await client.webhooks.list({ ...flags, ...options, problem: 'any', cursor, limit: 100 })
    for (const { id, problems } of page.webhooks) found.set(id, problems)
    cursor = page.next ?? undefined
  } while (cursor !== undefined)
  return found
}

async function createOne(call: Call<Record<string, unknown>>, stream: string, url: string): Promise<void> {
  const input: WebhookInput = { stream, url, ...fieldsOf(call.flags, creation) }
  const created = await call.client.webhooks.create(input, call.asUser)
  const line = `created ${call.style.bold(created.id)}: ${created.stream} → ${cell(created.url)} ${forTenants(created, call.style)}`
  call.done(created, `${line}${secretLines(created, call.style)}${holdLines(created, call.style)}`)
}

async function updateOne(
  call: Call<Record<string, unknown> & { reset?: string[] }>,
  id: string,
): Promise<void> {
  const { reset = [] } = call.flags
  const cleared = Object.entries<Schema>(defaulted).filter(([name]) => reset.includes(kebab(name)))
  const unknown = reset.find((name) => !cleared.some(([field]) => kebab(field) === name))
  if (unknown !== undefined)
    throw usageError(
      `--reset: ${unknown} is not a setting with a default. Choose from ${Object.keys(defaulted).map(kebab).join(', ')}`,
    )
  const change = {
    ...fieldsOf(call.flags, changeable),
    ...Object.fromEntries(cleared.map(([name, schema]) => [name, hasNull(schema) ? schema.default : null])),
  }
  call.show(await call.client.webhooks.update(id, change, call.asUser))
}

function limitOf({ retrying, blocked, dead, deliveriesCapped }: Webhook): number {
  return deliveriesCapped ? Math.max(retrying, blocked, dead) : Infinity
}

function lagOf({ lag, lagCapped }: Webhook): string {
  return `${lagCapped ? '> ' : ''}${lag}`
}
