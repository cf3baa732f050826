import { buildProgram } from '../../../support/build-program.ts'
import { startMillraceProcess, type ProcessOptions } from '../../../support/millrace-process.ts'
import type { Failure } from '../history.ts'
import { keepRunning, type Service, type Victim } from './keep-running.ts'

/** Two API processes and two forwarders on one database, as somebody would run them. */
export interface Services {
  databaseUrl: string
  rootKey: string
  apiUrls: string[]
  forwarders: Victim[]
  apis: Victim[]
  close(): Promise<void>
}

const rootKey = 'a-root-key-for-the-chaos-run'

/**
 * So long a forwarder that was killed keeps its webhooks from the other one. On a machine that is busy with other
 * things, shorter leases run out though nobody has failed.
 */
export const leaseMs = 10_000

/**
 * @param databaseUrl of a migrated database
 * @param earlierScript the command of an earlier release, for the second API process and the second forwarder
 */
export async function startServices(
  databaseUrl: string,
  failures: Failure[],
  earlierScript?: string,
): Promise<Services> {
  const program = await buildProgram()
  const { script } = program
  const env = {
    DATABASE_URL: databaseUrl,
    MILLRACE_ROOT_KEY: rootKey,
    MILLRACE_ALLOW_INSECURE_TARGETS: '1',
    MILLRACE_LEASE_MS: String(leaseMs),
  }
  const [firstApi, secondApi, ...forwarders] = await Promise.all([
    startApi('api 1', { script, env }, failures),
    startApi('api 2', { script: earlierScript ?? script, env }, failures),
    startForwarder('forwarder 1', { script, env }, failures),
    startForwarder('forwarder 2', { script: earlierScript ?? script, env }, failures),
  ])
  const apis = [firstApi, secondApi]
  return {
    databaseUrl,
    rootKey,
    apiUrls: apis.map(({ url }) => url),
    apis,
    forwarders,
    async close() {
      await Promise.all([...apis, ...forwarders].map((service) => service.stop()))
      await program.remove()
    },
  }
}

/** It gets a port at its first start, and keeps it. */
async function startApi(
  name: string,
  how: ProcessOptions,
  failures: Failure[],
): Promise<Service & { url: string }> {
  let port = '0'
  const start = () => startMillraceProcess({ ...how, args: ['serve', '--host', '127.0.0.1', '--port', port] })
  const service = await keepRunning({ name, start, readyText: '"Serving"', failures })
  port = /"port":(\d+)/.exec(service.output())![1]!
  return { ...service, url: `http://127.0.0.1:${port}` }
}

function startForwarder(name: string, how: ProcessOptions, failures: Failure[]): Promise<Service> {
  const start = () =>
    startMillraceProcess({
      ...how,
      args: ['forward'],
      env: { ...how.env, CHAOS_NAME: name },
      preload: './test/system/chaos/system/name-sender.mjs',
    })
  return keepRunning({ name, start, readyText: '"Delivering"', failures })
}
