import { join } from 'node:path'
import { Pool } from 'undici'
import type { RouteCommands } from '../apps/route.ts'
import { cpuMsOf } from './cpu-time.ts'
import { millraceFile, type Entrant } from './entrants.ts'
import { deployedNode, startSendingProcess } from './forwarder-process.ts'
import { twoKilobytes } from './internet.ts'
import type { Lab } from './lab.ts'
import { startProgram } from './program.ts'
import { writeProgram } from './project.ts'
import { openSite } from './site.ts'
import { watchTransactions } from './transactions.ts'

/** Milliseconds of CPU time, and the number of transactions. */
export type Usage = Record<'route' | 'sender' | 'postgres' | 'transactions', number>

/** An installed tool that takes events over HTTP in one process, and delivers them in another. */
export interface WebhookSite {
  /** Sends the request for event `n`, which is for the next customer. */
  publish(n: number, withKey?: boolean): Promise<void>
  /** Returns a function that tells what was used since now. */
  watchUsage(): Promise<() => Promise<Usage>>
  /** What autovacuum would do sooner or later. */
  vacuum(): Promise<void>
  close(): Promise<void>
}

export async function openWebhookSite(lab: Lab, entrant: Entrant, customers: number): Promise<WebhookSite> {
  const site = await openSite(lab, entrant, 'near')
  const project = await entrant.project()
  const isMillrace = entrant.file === millraceFile
  const programOf = (file: string): Promise<string> => writeProgram(project, `import './${file}'`)
  const peerFile = (role: string): string => entrant.file.replace('-app.ts', `-${role}.ts`)
  const env = { ...site.env, VARIANT: entrant.variant }
  await site.base.pool.query('create extension pg_stat_statements')
  const route = startProgram<RouteCommands>(
    await programOf(isMillrace ? 'apps/millrace-route.ts' : peerFile('route')),
    env,
  )
  const endpoints = Array.from({ length: customers }, (_, n) => ({
    tenant: `customer-${n}`,
    url: `${lab.receiver.url}/${n}`,
  }))
  const { origin, key } = await route.ask('open', endpoints)
  const command = isMillrace
    ? [join(project, 'node_modules/.bin/millrace'), 'forward']
    : [await programOf(peerFile('sender'))]
  const { options, variables } = await deployedNode()
  const sender = await startSendingProcess([...options, ...command], { ...variables, ...env })
  const client = new Pool(origin)
  let published = 0
  return {
    async publish(n, withKey = false) {
      const { statusCode, body } = await client.request({
        method: 'POST',
        path: '/v1/streams/events/events',
        headers: {
          authorization: `Bearer ${key}`,
          'content-type': 'application/json',
          'idempotency-key': withKey ? crypto.randomUUID() : undefined,
        },
        body: `{"type":"order.placed","tenant":"customer-${published++ % customers}","data":${twoKilobytes(n)}}`,
      })
      const text = await body.text()
      if (statusCode !== 201) throw new Error(`the route answered ${statusCode}: ${text}`)
    },
    async watchUsage() {
      const postgresMs = await site.watchPostgres()
      const [routeMs, senderMs] = [await cpuMsOf(route.pid), await sender.cpuMs()]
      const transactions = await watchTransactions(site.base.pool)
      return async () => ({
        postgres: await postgresMs(),
        route: (await cpuMsOf(route.pid)) - routeMs,
        sender: (await sender.cpuMs()) - senderMs,
        transactions: await transactions(),
      })
    },
    vacuum: async () => void (await site.base.pool.query('vacuum analyze')),
    async close() {
      await Promise.all([client.close(), route.stop(), sender.stop()])
      await site.close()
    },
  }
}
