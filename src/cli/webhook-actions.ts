import { InvalidArgumentError, type Command } from 'commander'
import {
  deliveryStates,
  type DeliveryReceipt,
  type RotatedSecret,
  type WebhookAttempt,
  type WebhookDelivery,
} from '../base/api/delivery.ts'
import type { EarlyOption, RedriveProgress, RedriveRange } from '../base/api/redrive.ts'
import type { SeekTarget, Webhook } from '../base/api/webhook.ts'
import { isOwnFormat } from '../base/api/webhook-format.ts'
import type { AttemptListOptions, DeliveryListOptions } from '../client/webhook-actions.ts'
import { commandText } from './command-text.ts'
import type { Cli } from './io.ts'
import { list, oneOf, wholeNumber } from './options.ts'
import { printable, shortError } from './printable.ts'
import { createProgress, type Progress } from './publish/progress.ts'
import { cell, serverCommand, userOption, type Call } from './server-command.ts'
import { counted } from '../base/errors/text.ts'
import type { Style } from './style.ts'
import { shortDuration } from '../runtime/node/describe-attempt.ts'
import { timeOf } from '../server/http/time-of.ts'

const hourMs = 3_600_000
const anyOffset = wholeNumber(0, Number.MAX_SAFE_INTEGER)

/** `millrace webhooks pause | resume | test | challenge | rotate-secret | seek | stop-resend | recover | redrive | retry | give-up | deliveries | attempts | history | trace` */
export function addWebhookActions(webhooks: Command, cli: Cli): void {
  const action = (
    name: string,
    description: string,
    run: (call: Call<never>, id: string, ...args: never[]) => unknown,
  ) => serverCommand(webhooks, cli, name, run).description(description).argument('<id>', "the webhook's id")

  const change: typeof action = (...given) => action(...given).addOption(userOption())

  change(
    'pause',
    'Pause a webhook. Its events wait, as long as the stream keeps them.',
    async ({ client, asUser, done }, id) => {
      const webhook = await client.webhooks.pause(id, asUser)
      done(webhook, `${id} is ${webhook.state}, at offset ${webhook.offset}`)
    },
  )
  change('resume', 'Resume a paused or disabled webhook where it stopped.', resume).option(
    '--skip-waiting',
    'skip the events that have waited; their retries become dead letters',
  )
  action(
    'test',
    'Send a signed test event now, and print the response. Fails unless it is a 2xx.',
    sendTest,
  ).option('--type <type>', 'send the example of this event type')
  action('challenge', 'Ask the endpoint to prove that it has the secret. Fails unless it does.', challenge)
  change(
    'rotate-secret',
    'Create a new signing secret, which is printed only once. The old one stays valid for a while.',
    rotate,
  )
    .option('--secret <secret>', 'the new signing secret (default: generated)')
    .option(
      '--overlap-hours <n>',
      'how long the old secret stays valid: 0 to 168 (default: 24)',
      wholeNumber(0, 168),
    )
  change(
    'seek',
    'Move a webhook in its stream, to replay or skip events. It sends every event after the new position, even if it was sent before.',
    seek,
  )
    .argument(
      '<place>',
      'the new position: start, now, an offset to continue after, or a time such as 2026-01-15T12:00:00Z',
      place,
    )
    .option('--skip-retries', 'earlier events that wait for a retry become dead letters')
    .option('--dry-run', 'only count what it would send again, and estimate how long new events would wait')
  change('stop-resend', 'Stop a resend. The webhook goes on where it was before the seek.', stopResend)
  change(
    'recover',
    'Send retries, dead letters and the events behind them, in order, and turn a disabled webhook on.',
    recover,
  )
  action('redrive', 'Send dead letters again, with a new set of attempts.', redrive)
    .option('--since <time>', 'only events that became dead letters at or after this time', time)
    .option('--until <time>', 'only those that became dead letters before this time (default: now)', time)
  action(
    'retry',
    'Send one event again now, or one that a seek has skipped.',
    async (call: Call<EarlyOption>, id, offset: number) => {
      await call.client.webhooks.retry(id, offset, { ...call.options, early: call.flags.early })
      call.done({ offset }, `offset ${offset} will be sent again${await readHoldLines(call, id)}`)
    },
  )
    .argument('<offset>', "the event's offset", anyOffset)
    .option('--early', 'a waiting retry that fails again loses no attempt')
  action(
    'give-up',
    'Make one event a dead letter, so that those behind it go on.',
    async (call, id, offset: number) => {
      await call.client.webhooks.giveUp(id, offset, call.options)
      call.done({ offset }, `offset ${offset} is a dead letter${await readHoldLines(call, id)}`)
    },
  ).argument('<offset>', "the event's offset", anyOffset)
  action('deliveries', 'List events and the state of their delivery, newest first.', deliveries)
    .option('--state <state>', `only this state: ${deliveryStates.join(', ')}`, oneOf(...deliveryStates))
    .option('-t, --types <list>', 'only these event types, such as order.*', list)
    .option('--key <key>', 'only events with this ordering key')
    .option('--search <text>', 'only events whose key is like this text, such as "order 1042"')
    .option('--since <time>', 'only events published at or after this time', time)
    .option('--until <time>', 'only events published before this time', time)
    .option('-n, --limit <n>', 'at most this many', wholeNumber(1, 10_000), 20)
  action('attempts', 'List recent attempts, newest first.', attempts)
    .option(
      '--outcome <outcome>',
      'only this outcome: delivered, retry, dead, disabled',
      oneOf('delivered', 'retry', 'dead', 'disabled'),
    )
    .option('--offset <offset>', 'only those of this event', anyOffset)
    .option('--requests', 'also print what was sent, if the webhook has a format in code')
    .option('--since <time>', 'only attempts that ended at or after this time', time)
    .option('--until <time>', 'only attempts that ended before this time', time)
    .option('-n, --limit <n>', 'at most this many', wholeNumber(1, 10_000), 20)
  action('history', 'List who has changed a webhook, newest first.', history).option(
    '-n, --limit <n>',
    'at most this many',
    wholeNumber(1, 10_000),
    50,
  )
  serverCommand(webhooks, cli, 'trace', trace)
    .description('List the deliveries of an event to each webhook, with their receipts.')
    .argument('<stream>', "the event's stream")
    .argument('<offset>', "the event's offset", anyOffset)
}

async function resume(call: Call<{ skipWaiting?: true }>, id: string): Promise<void> {
  const { client, options, flags, style } = call
  const before = flags.skipWaiting && (await client.webhooks.get(id, { ...options, countTo: 1_000_000 }))
  const webhook = await client.webhooks.resume(id, { ...call.asUser, ...flags })
  const events =
    before && before.state !== 'active'
      ? `and has skipped ${unreadOf(before)}`
      : `with ${unreadOf(webhook)} waiting`
  call.done(webhook, `${id} continues at offset ${webhook.offset}, ${events}${holdLines(webhook, style)}`)
  if (before?.state === 'active')
    call.cli.io.stderr.write(
      `Nothing was skipped, because it was active. To skip its events, run \`${commandText('webhooks seek', id)} now --skip-retries\`.\n`,
    )
}

/** A filter only applies once an event is read. */
function unreadOf({ unread, lagCapped, filter }: Webhook): string {
  if (lagCapped) return `over ${counted(unread, 'event')}`
  return `${filter !== null && unread > 0 ? 'up to ' : ''}${counted(unread, 'event')}`
}

async function sendTest(call: Call<{ type?: string }>, id: string): Promise<void> {
  const { client, options, flags, json, done, style, cli } = call
  const outcome = await client.webhooks.test(id, { ...options, type: flags.type })
  const { delivered, status, error, answer, formatError, durationMs } = outcome
  if (!delivered) cli.exitCode = 1
  const what = printable(error ?? `answered ${status}`)
  const details = formatError ?? answer
  const body = details ? `\n${details.split('\n').map(printable).join('\n')}` : ''
  const line = `delivered: ${what}, in ${durationMs} ms${body}`
  if (delivered || json) done(outcome, line)
  else cli.io.stdout.write(`${style.red('✗')} not ${line}\n`)
}

async function challenge({ client, options, json, done, style, cli }: Call, id: string): Promise<void> {
  const outcome = await client.webhooks.challenge(id, options)
  if (!outcome.verified) cli.exitCode = 1
  if (outcome.verified || json) done(outcome, 'verified: the endpoint has the secret')
  else cli.io.stdout.write(`${style.red('✗')} not verified: ${cell(outcome.error)}\n`)
}

type RotateFlags = { secret?: string; overlapHours?: number }

async function rotate(
  { client, options, asUser, flags, done, style }: Call<RotateFlags>,
  id: string,
): Promise<void> {
  const { secret, overlapHours } = flags
  const overlapMs = overlapHours === undefined ? undefined : overlapHours * hourMs
  // first, so that no error can come between the new secret and its only output
  const { format } = await client.webhooks.get(id, options)
  const rotated = await client.webhooks.rotateSecret(id, { ...asUser, secret, overlapMs })
  const overlap = isOwnFormat(format)
    ? `its format gets both in \`secrets\` until ${rotated.overlapUntil}, and only the new one in \`secret\``
    : `the old one also signs until ${rotated.overlapUntil}`
  const line = `${id} has a new secret; ${overlapMs === 0 ? 'the old one no longer signs' : overlap}`
  done(rotated, `${line}${secretLines(rotated, style)}`)
}

/** The secret of a webhook, below the line about the webhook. */
export function secretLines(
  { secret, publicKey }: Pick<RotatedSecret, 'secret' | 'publicKey'>,
  style: Style,
): string {
  const key = publicKey === undefined ? '' : `\n  public key  ${publicKey}`
  return `\n  secret      ${secret} ${style.dim('(shown only once)')}${key}`
}

/** What keeps a webhook from sending, and how to end it, below the line about the webhook; '' if it sends. */
export function holdLines({ id, state, suspended, tenant }: Webhook, style: Style): string {
  const line = (what: string, command: string): string =>
    `\n${style.yellow('!')} nothing is sent while ${what}: run \`${command}\``
  const own = state === 'active' ? '' : line(`the webhook is ${state}`, commandText('webhooks resume', id))
  if (!suspended || tenant === null) return own
  return `${own}${line(`the tenant ${cell(tenant)} is suspended`, commandText('tenants resume', tenant))}`
}

async function readHoldLines({ client, options, json, style }: Call, id: string): Promise<string> {
  return json ? '' : holdLines(await client.webhooks.get(id, options), style)
}

async function seek(
  call: Call<{ skipRetries?: true; dryRun?: true }>,
  id: string,
  to: SeekTarget,
): Promise<void> {
  const { client, options, flags, style } = call
  if (flags.dryRun) return estimate(call, id, { ...to, skipRetries: flags.skipRetries })
  const offset = await client.webhooks.seek(id, { ...to, skipRetries: flags.skipRetries }, call.asUser)
  const webhook = await client.webhooks.get(id, { ...options, countTo: 1_000_000 })
  const waiting = flags.skipRetries ? 0 : webhook.retrying + webhook.blocked
  const left = `\n${style.yellow('!')} ${counted(waiting, 'earlier event')} will still be retried: add --skip-retries to prevent that`
  const dead = flags.skipRetries ? `, and has ${counted(webhook.dead, 'dead letter')}` : ''
  call.done(
    { offset, waiting },
    `${id} continues after offset ${offset}${dead}${waiting > 0 ? left : ''}${holdLines(webhook, style)}`,
  )
}

async function estimate({ client, options, done }: Call, id: string, to: SeekTarget): Promise<void> {
  const found = await client.webhooks.seek(id, { ...to, dryRun: true }, options)
  const { count, capped, waitMs, skipped, skippedCapped } = found
  const time =
    waitMs === null
      ? "The endpoint's pace isn't known yet."
      : `That takes ${capped ? 'at least' : 'about'} ${shortDuration(waitMs)}.`
  const wait = count > 0 ? `, and new events would wait. ${time}` : ''
  const skips =
    skipped > 0 || skippedCapped
      ? `\nIt would skip ${skippedCapped ? 'at least ' : ''}${counted(skipped, 'waiting event')}.`
      : ''
  done(found, `${id} would get ${capped ? 'at least ' : ''}${counted(count, 'event')} again${wait}${skips}`)
}

async function stopResend({ client, options, asUser, done, style }: Call, id: string): Promise<void> {
  const { resend } = await client.webhooks.get(id, options)
  const webhook = await client.webhooks.stopResend(id, asUser)
  const line = resend === null ? `${id} has no resend to stop` : `stopped the resend of ${id}`
  done(webhook, `${line}${holdLines(webhook, style)}`)
}

async function recover(call: Call, id: string): Promise<void> {
  let resent = 0
  for (let hasMore = true; hasMore;) {
    const step = await call.client.webhooks.recover(id, call.asUser)
    resent += step.resent
    hasMore = step.hasMore
  }
  const line = resent === 0 ? 'there are no events to send again' : `queued ${counted(resent, 'event')}`
  call.done({ resent }, `${line}${await readHoldLines(call, id)}`)
}

async function redrive(call: Call<RedriveRange>, id: string): Promise<void> {
  const { io } = call.cli
  let bar: Progress | undefined
  let until: string | undefined
  const onProgress = (step: RedriveProgress): void => {
    until = step.until
    bar ??= createProgress(io, { name: id, total: step.remaining, unit: 'dead letters' })
    bar.update({ done: step.redriven, events: step.redriven })
  }
  const redriven = await call.client.webhooks
    .redrive(id, { ...call.options, ...call.flags, onProgress })
    .finally(() => bar?.clear())
    .catch((error: unknown) => {
      if (until !== undefined) io.stderr.write(`To continue, run the command again with --until ${until}\n`)
      throw error
    })
  const line = `${counted(redriven, 'dead letter')} will be sent again`
  call.done({ redriven }, `${line}${await readHoldLines(call, id)}`)
}

type DeliveryFlags = DeliveryListOptions & { limit: number }

async function deliveries(call: Call<DeliveryFlags>, id: string): Promise<void> {
  const { client, flags, list, style } = call
  const { limit, ...chosen } = flags
  await list({
    page: (range) => client.webhooks.deliveries(id, { ...range, ...chosen }),
    items: (page) => page.deliveries,
    limit,
    head: ['offset', 'published', 'state', 'type', 'key', 'receipt', ...troubleHead],
    row: ({ offset, publishedAt, state, type, key, receipts, trouble }) => [
      ...[offset, publishedAt].map(cell),
      paintState(style, state),
      ...[type ?? '(trimmed)', key, firstReceipt(receipts)].map(cell),
      ...troubleCells(trouble),
    ],
    none: 'There are no such events.',
  })
  const held = await readHoldLines(call, id)
  if (held !== '') call.cli.io.stderr.write(`${held.trimStart()}\n`)
}

function trace({ client, list, style }: Call, stream: string, offset: number): Promise<void> {
  return list({
    page: (range) => client.webhooks.eventDeliveries(stream, offset, range),
    items: (page) => page.deliveries,
    head: ['webhook', 'state', 'url', 'receipts', ...troubleHead],
    row: ({ webhookId, state, url, receipts, trouble }) => [
      webhookId,
      paintState(style, state),
      cell(url),
      receipts.map((receipt) => cell(receiptText(receipt, url))).join(', ') || cell(null),
      ...troubleCells(trouble),
    ],
    none: 'No webhook receives this event.',
  })
}

function firstReceipt([first, ...later]: DeliveryReceipt[]): string | undefined {
  return first && `${receiptText(first)}${later.length > 0 ? ` and ${later.length} more` : ''}`
}

/** Names the receipt's URL if it differs from the one that its row shows. */
function receiptText({ at, status, url }: DeliveryReceipt, shownUrl = url): string {
  return `${at} (${status}${url === shownUrl ? '' : ` from ${url}`})`
}

const troubleHead = ['attempts', 'due', 'last error']

function troubleCells(trouble: WebhookDelivery['trouble']): string[] {
  return [trouble?.attempts, trouble?.dueAt, trouble?.formatError ?? trouble?.error].map(cell)
}

function paintState(style: Style, state: WebhookDelivery['state']): string {
  const paint = {
    delivered: style.green,
    retrying: style.yellow,
    waiting: style.yellow,
    dead: style.red,
    skipped: style.dim,
  }
  return paint[state](state)
}

type AttemptFlags = AttemptListOptions & { limit: number; requests?: boolean }

async function attempts(call: Call<AttemptFlags>, id: string): Promise<void> {
  const { client, flags, list, style, json, cli } = call
  const { limit, requests, ...chosen } = flags
  const listed: WebhookAttempt[] = []
  const paint = { delivered: style.green, retry: style.yellow, dead: style.red, disabled: style.red }
  await list({
    async page(range) {
      const page = await client.webhooks.attempts(id, { ...range, ...chosen })
      if (requests && !json) listed.push(...page.attempts)
      return page
    },
    items: (page) => page.attempts,
    limit,
    head: ['at', 'offset', 'attempt', 'outcome', 'status', 'ms', 'worker', 'error or response'],
    row: ({
      at,
      offset,
      attempt,
      outcome,
      status,
      durationMs,
      error,
      answer,
      worker,
      early,
      afterTakeover,
    }) => [
      ...[
        at,
        offset,
        `${early === true ? 'early' : attempt}${afterTakeover === true ? ' (after takeover)' : ''}`,
      ].map(cell),
      paint[outcome](outcome),
      ...[status, durationMs, worker, error ?? shortError(answer || null)].map(cell),
    ],
    none: 'No attempts are logged.',
  })
  for (const attempt of listed) cli.io.stdout.write(`\n${requestLines(attempt, style).join('\n')}\n`)
}

async function history({ client, flags, list }: Call<{ limit: number }>, id: string): Promise<void> {
  await list({
    async page(range) {
      const entries = await client.webhooks.history(id, range)
      return { entries, next: entries.at(-1)?.next ?? null }
    },
    limit: flags.limit,
    items: (page) => page.entries,
    head: ['at', 'type', 'fields', 'state', 'by', 'name', 'old url', 'new url'],
    row: ({ at, type, fields, state, reason, by, url }) =>
      [
        at,
        type,
        fields.join(', ') || null,
        reason === undefined ? state : `${state}: ${reason}`,
        by.isCustomer ? `customer's ${by.kind}` : by.kind,
        by.keyName === undefined ? by.name : `${by.name}, with the key ${by.keyName}`,
        url?.from,
        url?.to,
      ].map(cell),
    none: 'No changes are kept. `millrace retention millrace.audit` shows how long they last.',
  })
}

function requestLines({ at, offset, attempt, request }: WebhookAttempt, style: Style): string[] {
  const title = style.bold(`offset ${offset}, attempt ${attempt}, ${at}`)
  if (request === undefined) return [title, style.dim('(no request is kept)')]
  const { headers, body, cutAtBytes } = request
  const lines = [
    ...Object.entries(headers).map(([name, value]) => `${name}: ${value}`),
    '',
    ...body.split('\n'),
  ]
  const cut = cutAtBytes === null ? [] : [style.dim(`(only the first ${cutAtBytes} bytes are kept)`)]
  return [title, ...lines.map(printable), ...cut]
}

function place(text: string): SeekTarget {
  if (text === 'start') return { offset: 0 }
  // any future time means after the last event, whatever this machine's clock says
  if (text === 'now') return { time: new Date('9999-01-01') }
  if (/^\d+$/.test(text)) return { offset: anyOffset(text) }
  return { time: timeIn(text, 'start, now, an offset or a time') }
}

function time(text: string): Date {
  return timeIn(text, 'a time')
}

/** @param expected what the option accepts, for the error */
function timeIn(text: string, expected: string): Date {
  try {
    return timeOf('It', text)
  } catch (error) {
    throw new InvalidArgumentError(`${(error as Error).message.replace('a time', expected)}.`)
  }
}
