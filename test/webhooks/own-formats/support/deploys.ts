import type { App } from '../../../../src/app/entries/node-app.ts'
import { createEdge } from '../../../../src/runtime/edge/create-edge.ts'
import { urlOf } from '../../../runtime/edge/support/driven-endpoints.ts'
import { rootKey, type DrivenPlatform } from '../../../runtime/edge/support/driven-platform.ts'
import { DrivenProcess } from '../../../runtime/edge/support/driven-process.ts'
import { withKey } from '../../../support/encryption.ts'

/** Declares the stream `orders` with these formats, which mark what they have made. */
export function withFormats(...names: string[]): (app: App) => void {
  const formats = Object.fromEntries(
    names.map((name) => [
      name,
      ({ event }: { event: { data: unknown } }) => ({ body: JSON.stringify({ by: name, data: event.data }) }),
    ]),
  )
  return (app) => void app.stream('orders', { formats })
}

/** What an endpoint got, and in which format. */
export function received({ endpoints }: DrivenPlatform, name: string): string[] {
  return endpoints.at(name).map(({ body, data }) => `${JSON.parse(body).by ?? 'standard'} ${data}`)
}

/** Creates a webhook with a format that may be unknown by now. */
export async function webhookIn(
  platform: DrivenPlatform,
  format: string,
  name: string,
  tenant?: string,
): Promise<string> {
  const { id } = await platform.webhook(name, { tenant })
  await platform.sql(
    `with changed as (update millrace.webhooks set format = $1 where url = $2 returning id)
      select millrace.wake_webhook(id) from changed`,
    [format, urlOf(name)],
  )
  return id
}

/** Publishes without starting an invocation. Only a process that listens hears of it. */
export async function publishQuietly(platform: DrivenPlatform, data: number, tenant?: string): Promise<void> {
  await platform.quietStore.stream('orders').publish({ type: 'made', data, tenant })
}

/** A cron run of the shipped Worker, which has no app's code. */
export async function runWorker(platform: DrivenPlatform): Promise<void> {
  const process = new DrivenProcess('worker', platform, 50)
  const edge = createEdge(process.ports, {
    openDb: () => platform.connect(process),
    openSender: ({ policy }) => process.openSender(policy),
  })
  await platform.time.finish(
    edge.drainAll({ ...withKey, DATABASE_URL: platform.databaseUrl, MILLRACE_ROOT_KEY: rootKey }, 50_000),
  )
  process.end()
}

/** How many statements are sent in some time. */
export async function statementsIn(platform: DrivenPlatform, ms: number): Promise<number> {
  const { length } = platform.statements
  await platform.advance(ms)
  return platform.statements.length - length
}
