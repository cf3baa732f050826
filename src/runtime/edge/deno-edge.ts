// The entry point of `millrace/edge` on Deno.
import type { Ports } from '../../base/ports/ports.ts'
import { createEdgeApp, type EdgeApp } from './choose-driver.ts'
import type { EdgeOptions } from './create-edge.ts'
import { openProcessPool } from './process-pool.ts'

export type * from './create-edge.ts'
export type { EdgeApp }

/** Millrace for Deno. */
export function createEdge(ports: Ports, options: EdgeOptions = {}): EdgeApp {
  return createEdgeApp(ports, options, openProcessPool)
}
