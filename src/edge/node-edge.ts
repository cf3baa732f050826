// The entry point of `millrace/edge` on Node. There, `fetch` could reach private addresses behind public names, so
// the address of each connection has to be checked.
import { warnOfIgnoredProxy } from '../webhooks/sending/ignored-proxy.ts'
import { openNodeSender } from '../webhooks/sending/node-http2.ts'
import type { GivenPorts } from '../ports/given-ports.ts'
import { createEdgeApp, type EdgeApp } from './choose-driver.ts'
import type { EdgeOptions } from './create-edge.ts'
import { openProcessPool } from './process-pool.ts'

export type * from './create-edge.ts'
export type { EdgeApp }

/** Millrace for serverless platforms that run Node, such as AWS Lambda and Vercel. */
export function createEdge(ports: GivenPorts, options: EdgeOptions = {}): EdgeApp {
  const openSender: EdgeOptions['openSender'] = (given) => {
    warnOfIgnoredProxy(process.env, given.policy, ports.log)
    return openNodeSender(given)
  }
  return createEdgeApp(ports, { ...options, openSender: options.openSender ?? openSender }, openProcessPool)
}
