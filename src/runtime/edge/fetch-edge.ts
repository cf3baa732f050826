// The entry point of `millrace/edge` for its types, and for runtimes that only have `fetch`, so can only reach Neon.
import { createNeonHttpDb } from '../../postgres/db/drivers/neon-http.ts'
import type { Ports } from '../../base/ports/ports.ts'
import { createEdgeApp, type EdgeApp } from './choose-driver.ts'
import type { EdgeOptions } from './create-edge.ts'

export type * from './create-edge.ts'
export type { EdgeApp }

/** Creates Millrace for serverless platforms. It chooses its driver by the address of the database. */
export function createEdge(ports: Ports, options: EdgeOptions = {}): EdgeApp {
  return createEdgeApp(ports, options, createNeonHttpDb)
}
