import { QueueClient } from '@vercel/queue'
import { createMillrace } from 'millrace'
import { createEdge } from 'millrace/edge'
import { createSystemPorts } from 'millrace/ports'
import { after } from 'next/server'

/** By default, a message returns to the deployment that sent it, so an old deployment would go on delivering. */
export const wakeQueue = (): QueueClient =>
  new QueueClient(process.env.VERCEL_ENV === 'production' ? { deploymentId: null } : {})

export const env = {
  ...process.env,
  // Wakes the app when something becomes due later, by calling app/api/wakes. Your computer can't reach this queue.
  MILLRACE_QUEUE: process.env.VERCEL && {
    send: (wake: unknown, options?: { delaySeconds?: number }) =>
      wakeQueue().send('millrace-wakes', wake, options),
  },
}

/** The HTTP API and the delivery. */
export const edge = createEdge(createSystemPorts(console), {
  basePath: '/millrace',
  // a route may run for 300 seconds, including the time before its response
  limits: { waitUntilMs: 260_000 },
})

/** The library, for your own routes. What it writes is delivered after the response. */
export const store = createMillrace({
  db: edge.db(env),
  deliver: edge.deliver(env, after),
})
