import type { Command } from 'commander'
import { providerNames, type SourceInput } from '../../base/api/source.ts'
import type { Cli } from '../io.ts'
import { json, oneOf } from '../options.ts'
import { cell, count, serverCommand, type Call } from '../server-command.ts'
import { sendSample } from './send-sample.ts'

const examples = `
Examples:
  $ millrace sources put github --provider github --secret "$SECRET"
  $ millrace sources sample github --secret "$SECRET" --type push
  $ millrace sources sample http://localhost:3000/millrace/in/stripe --provider stripe --secret "$SECRET"`

/** `millrace sources put | list | show | sample | delete` */
export function addSources(program: Command, cli: Cli): void {
  const sources = program
    .command('sources')
    .summary("receive providers' webhooks, and send signed samples")
    .description('Manages the sources that receive webhooks from Stripe, GitHub and others.')
    .helpCommand(false)
    .addHelpText('after', examples)
  withSigning(serverCommand(sources, cli, 'put <name>', put))
    .description('Create a source, or replace it.')
    .requiredOption('--secret <secret>', 'the signing secret, as the provider shows it')
    .option('--previous-secret <secret>', 'also accept this secret, during a rotation')
    .option('--verify-token <token>', 'for Meta: the token that you enter there')
    .option('--stream <stream>', "where its events go (default: the source's name)")
    .option('--tenant <tenant>', 'the customer who has its secret, and the tenant of its events')
  serverCommand(sources, cli, 'list', listAll).description('List the sources, with their addresses.')
  serverCommand(sources, cli, 'show <name>', async ({ client, options, show }, name: string) =>
    show(await client.sources.get(name, options)),
  ).description('Show a source, with its last events and rejections.')
  withSigning(serverCommand(sources, cli, 'sample', sendSample))
    .description(
      'Send a request that is signed as the provider would sign it. Fails unless the response is a 2xx.',
    )
    .argument('<source>', 'its name on the server, or its address in your app')
    .requiredOption('--secret <secret>', "the source's secret; for a public key, the private one")
    .option('-t, --type <type>', "the type of the event (default: the sample's own)")
    .option('--id <id>', 'its id: use one twice to see the repeat dropped (default: a new one)')
    .option('--data <json>', 'an object whose fields replace those of the body', json)
  serverCommand(sources, cli, 'delete <name>', async ({ client, options, done }, name: string) => {
    await client.sources.delete(name, options)
    done({ deleted: true }, `deleted ${name}`)
  }).description('Delete a source, but not its events.')
}

function withSigning(command: Command): Command {
  return command
    .option(
      '--provider <provider>',
      `who signs the requests (required, except when you send a sample to a source by name): ${providerNames.join(', ')}`,
      oneOf(...providerNames),
    )
    .option('--hmac <json>', 'for the provider hmac: how it signs, such as {"header":"x-signature"}', json)
    .option(
      '--endpoint-id <id>',
      'for v2a signatures of Standard Webhooks: the id that came with the public key',
    )
}

type PutFlags = SourceInput & {
  secret: string
  previousSecret?: string
}

async function put({ client, options, flags, done, style }: Call<PutFlags>, name: string): Promise<void> {
  const { previousSecret, ...input } = flags
  const secret = previousSecret === undefined ? input.secret : [input.secret, previousSecret]
  const source = await client.sources.put(name, { ...input, secret }, options)
  done(source, `put ${style.bold(name)}: give the provider the address ${cell(source.url)}`)
}

function listAll({ client, list, style }: Call): Promise<void> {
  return list({
    page: (range) => client.sources.list(range),
    items: (page) => page.sources,
    head: ['name', 'provider', 'address', 'last event', 'rejected'],
    row: ({ name, provider, url, lastEvents, rejections }) => [
      ...[name, provider, url, lastEvents[0]?.publishedAt].map(cell),
      count(
        rejections.reduce((sum, one) => sum + one.count, 0),
        style.red,
      ),
    ],
    none: 'There are no sources. To create one, see `millrace sources put --help`.',
  })
}
