import { createNodePostgresDb } from '../../postgres/db/drivers/node-postgres.ts'
import type { Platform } from '../lifecycle/platform.ts'

/** Long-lived processes and scripts, on runtimes that have Node's modules. */
export const nodeProcess: Platform['process'] = {
  openDb: ({ databaseUrl, directUrl, databaseCa, schema, environment }) =>
    createNodePostgresDb({
      url: databaseUrl ?? undefined,
      directUrl: directUrl ?? undefined,
      ca: databaseCa,
      schema,
      environment,
      // a script that only sends ends by itself
      allowExitOnIdle: true,
    }),
  async start({ db, settings, ports, formats }, deployment, jobs) {
    // loaded on demand, so that they don't slow down the cold start of a serverless function
    const { processResources, startProcess } = await import('../../runtime/node/process.ts')
    const { openSealer } = await import('../../runtime/node/open-sealer.ts')
    const sealer = await openSealer(settings, ports.log)
    const resources = processResources({ db, settings, ports, formats, sealer })
    return startProcess(resources, { deliver: true, deployment, jobs })
  },
}
