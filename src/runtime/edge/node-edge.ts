// The entry point of `millrace/edge` on Node. There, `fetch` could reach private addresses behind public names, so
// the address of each connection has to be checked.
import { openWarningSender } from '../../webhooks/sending/node-warning-sender.ts'
import type { Ports } from '../../base/ports/ports.ts'
import { createEdgeApp, type EdgeApp } from './choose-driver.ts'
import type { EdgeOptions } from './create-edge.ts'
import { openProcessPool } from './process-pool.ts'

export type * from './create-edge.ts'
export type { EdgeApp }

/** Millrace for serverless platforms that run Node, such as AWS Lambda and Vercel. */
export function createEdge(ports: Ports, options: EdgeOptions = {}): EdgeApp {
  const openSender: EdgeOptions['openSender'] = (given) => openWarningSender(given, ports)
  return createEdgeApp(ports, { ...options, openSender: options.openSender ?? openSender }, openProcessPool)
}
