import { createNodePostgresDb } from '../db/drivers/node-postgres.ts'
import type { Platform } from './platform.ts'

/** Long-lived processes and scripts, on runtimes that have Node's modules. */
export const nodeProcess: Platform['process'] = {
  openDb: ({ databaseUrl, directUrl, schema, environment }) =>
    createNodePostgresDb({
      url: databaseUrl ?? undefined,
      directUrl: directUrl ?? undefined,
      schema,
      environment,
      // a script that only sends ends by itself
      allowExitOnIdle: true,
    }),
  // loaded on demand, so that it doesn't slow down the cold start of a serverless function
  start: async (setup) => (await import('./node-start.ts')).startProcess(setup),
}
