import { InvalidArgumentError, type Command } from 'commander'
import { isMillraceError } from '../../base/errors/millrace-error.ts'
import { aborted } from '../../base/ports/sleep.ts'
import { createDeferred } from '../../postgres/wakes/deferred.ts'
import { parseVerifyingSecret } from '../../webhooks/signing/secrets.ts'
import { isLoopback } from '../../postgres/db/address/is-local.ts'
import { findServer } from '../connection.ts'
import type { Cli, Io } from '../io.ts'
import { list, oneOf, position, wholeNumber } from '../options.ts'
import { createStyle } from '../style.ts'
import { usageError } from '../usage-error.ts'
import { deliveryJson, deliveryText, toDelivery } from './describe-delivery.ts'
import { startReceiver } from './receiver.ts'
import { register, type Registration } from './registration.ts'

interface ListenFlags {
  port: number
  stream?: string
  tenant?: string
  types?: string[]
  from?: 'start' | 'now' | number
  ordering?: 'stream' | 'key' | 'none'
  publicUrl?: string
  secret?: string
  answer?: number[]
  delay: number
  retryAfter?: number
  json?: boolean
}

const examples = `
Examples:
  $ millrace listen --stream orders
      registers itself as a webhook of the stream, and removes itself at the end
  $ millrace listen --stream orders --from start
      all events, then new ones
  $ millrace listen --stream orders --tenant acme
      what your customer acme gets
  $ millrace listen --stream orders --answer 500,500,200 --retry-after 2
      see how failures are retried
  $ millrace listen --secret whsec_…
      verify everything sent to port 9000

It listens on 127.0.0.1 only. Without a secret, deliveries are shown as unverified.`

/** `millrace listen` */
export function addListen(program: Command, cli: Cli): void {
  program
    .command('listen')
    .summary('receive webhooks here, verify and print them')
    .description('Runs a local receiver that verifies and prints each delivery.')
    .option('-p, --port <port>', 'the port on 127.0.0.1; 0: any free one', wholeNumber(0, 65_535), 9000)
    .option('-s, --stream <stream>', 'register a webhook for this stream, until Ctrl-C')
    .option('--tenant <id>', 'with --stream: only the events of this tenant, as its own webhooks get them')
    .option('-t, --types <types>', 'with --stream: only these types, separated by commas', list)
    .option(
      '-f, --from <position>',
      'with --stream: begin at start, now, or after an offset (default: now)',
      position,
    )
    .option(
      '--ordering <unit>',
      'with --stream: what stays in order: stream, key, none (default: key)',
      oneOf('stream', 'key', 'none'),
    )
    .option(
      '--public-url <url>',
      'with --stream: the URL where the server can reach this receiver, such as a tunnel (default: its local address)',
    )
    .option('--secret <secret>', 'verify with this secret (whsec_… or whpk_…)', verifyingSecret)
    .option('--answer <statuses>', 'statuses to respond with, in turn (default: 200)', statuses)
    .option('--delay <ms>', 'wait this many milliseconds before each response', wholeNumber(0, 600_000), 0)
    .option(
      '--retry-after <seconds>',
      'the Retry-After header of error responses, in seconds',
      wholeNumber(0, 86_400),
    )
    .option('--json', 'print each delivery as a line of JSON')
    .addHelpText('after', examples)
    .action((flags: ListenFlags) => listen(cli.io, flags))
}

async function listen(io: Io, flags: ListenFlags): Promise<void> {
  checkFlags(io, flags)
  const secret = createDeferred<string | null>()
  const plan = {
    statuses: flags.answer ?? [200],
    delayMs: flags.delay,
    retryAfterSeconds: flags.retryAfter ?? null,
  }
  const style = createStyle(io.stdout, io.env)
  // the first delivery may arrive before the response that contains the secret
  const receiver = await startReceiver(flags.port, plan, async (received) => {
    const delivery = await toDelivery(received, await secret.promise, io.clock.date())
    io.stdout.write(flags.json ? deliveryJson(delivery) : deliveryText(delivery, style))
    await io.stdout.drained()
  })
  let registration: Registration | undefined
  try {
    const { stream, tenant, types, from, ordering, publicUrl: url = receiver.url } = flags
    if (stream !== undefined) {
      const whose = tenant === undefined ? { allTenants: true } : { tenant }
      registration = await register(io, {
        stream,
        url,
        ...whose,
        types,
        from,
        ordering,
        secret: flags.secret,
      })
    }
    secret.resolve(registration?.secret ?? flags.secret ?? null)
    announce(io, receiver.url, stream, registration?.id)
    await aborted(io.signal)
  } catch (error) {
    if (!io.signal.aborted) throw error
  } finally {
    secret.resolve(null)
    // remove the webhook first, so that nothing is sent to a closed port
    await registration?.remove()
    await receiver.close()
  }
}

function checkFlags(io: Io, flags: ListenFlags): void {
  if (flags.stream === undefined) {
    for (const name of ['tenant', 'types', 'from', 'ordering', 'publicUrl'] as const) {
      if (flags[name] === undefined) continue
      throw usageError(`--${name === 'publicUrl' ? 'public-url' : name} needs --stream`)
    }
    return
  }
  const { url } = findServer(io.env, io.sources)
  if (flags.publicUrl === undefined && !isLoopback(url)) {
    throw usageError(
      `the server at ${url} cannot reach 127.0.0.1: set --public-url to the URL where it can reach this receiver`,
    )
  }
  if (flags.secret?.startsWith('whpk_') === true) {
    throw usageError('with --stream the secret must be a signing one (whsec_…)')
  }
}

function announce(io: Io, url: string, stream?: string, id?: string): void {
  const style = createStyle(io.stderr, io.env)
  const source =
    stream === undefined ? '' : ` for ${style.bold(stream)} (webhook ${id}, removed when you stop)`
  io.stderr.write(`Listening on ${style.bold(url)}${source}. Press Ctrl-C to stop.\n`)
}

function verifyingSecret(text: string): string {
  try {
    parseVerifyingSecret(text)
    return text
  } catch (error) {
    if (!isMillraceError(error)) throw error
    throw new InvalidArgumentError(`It ${error.message.replace(/^secret /, '')}.`)
  }
}

function statuses(text: string): number[] {
  return list(text, undefined).map((status) => wholeNumber(200, 599)(status))
}
