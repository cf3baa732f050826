import { once } from 'node:events'
import { createServer, type Server } from 'node:http'
import type { AddressInfo } from 'node:net'
import { setTimeout as delay } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { callApi, openInstallation, type Installation } from './installation.ts'
import type { Lab } from './lab.ts'
import { lastRelease, type RunOptions } from './options.ts'
import { isFailing, seedCustomers, type Population } from './seed-customers.ts'

/** An installation full of customers, and their endpoints. */
export interface Service extends Installation, Population {
  endpoints: Endpoints
  /** Posts to an API process that is always there. */
  post(path: string, body: object): Promise<void>
}

/** They answer at once: failing customers with 500, and the others with 200. */
interface Endpoints {
  requests: number
}

/** The name and the folder of each checkout that takes part. */
export function checkoutsOf({ before }: RunOptions): [string, string][] {
  const own = fileURLToPath(new URL('../..', import.meta.url))
  return Object.entries({ Millrace: own, ...(before && { [lastRelease]: before }) })
}

export async function openService(lab: Lab, checkout: string, population: Population): Promise<Service> {
  const installation = await openInstallation(lab, checkout)
  const endpoints: Endpoints = { requests: 0 }
  const server = await serveEndpoints(endpoints)
  await seedCustomers(
    installation.pool,
    population,
    `http://127.0.0.1:${(server.address() as AddressInfo).port}`,
  )
  const api = await installation.start('serve')
  return {
    ...population,
    ...installation,
    endpoints,
    post: (path, body) => callApi(api, path, body),
    async close() {
      await installation.close()
      server.close()
    },
  }
}

async function serveEndpoints(endpoints: Endpoints): Promise<Server> {
  const server = createServer({ keepAliveTimeout: 60_000 }, (request, response) => {
    const customer = Number(request.url!.slice(1))
    request.resume().on('end', () => {
      endpoints.requests++
      response.writeHead(isFailing(customer) ? 500 : 200).end()
    })
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  return server
}

/** Resolves with false if the time runs out first. */
export async function holdsWithin(ms: number, holds: () => boolean | Promise<boolean>): Promise<boolean> {
  for (const end = performance.now() + ms; performance.now() < end; await delay(100))
    if (await holds()) return true
  return false
}
