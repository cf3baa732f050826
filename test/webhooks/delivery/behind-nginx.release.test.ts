// In real time, with a forwarder, default settings, and two servers behind nginx.
import { once } from 'node:events'
import { createServer, type RequestListener } from 'node:http'
import { text } from 'node:stream/consumers'
import { setTimeout as sleep } from 'node:timers/promises'
import { expect, it, onTestFinished, vi } from 'vitest'
import { freePort } from '../../support/free-port.ts'
import { hasNginx, startNginx } from '../support/real-servers.ts'
import { createWorld } from './support/world.ts'

const second = 1_000
const [events, perSecond] = [300, 5]
const hangs = (event: number): boolean => event % 10 === 9

/** One of the customer's servers. A restart cuts its open requests. */
async function startServer(listener: RequestListener) {
  const [server, port] = [createServer(listener), await freePort()]
  const start = () => once(server.listen(port, '127.0.0.1'), 'listening')
  const stop = (): void => server.close().closeAllConnections()
  await start()
  onTestFinished(stop)
  async function restart(ms: number): Promise<void> {
    stop()
    await sleep(ms)
    await start()
  }
  return { port, restart }
}

it.runIf(hasNginx)(
  'W4, W18: no good event is 30 seconds late while a tenth of the events hang and the servers restart in turn',
  { timeout: 180_000 },
  async ({ annotate }) => {
    const world = await createWorld()
    onTestFinished(() => world.close())
    const publishedAt: number[] = []
    const delays = new Map<number, number>()
    const listener: RequestListener = (request, response) =>
      void text(request).then(
        (body) => {
          const event: number = JSON.parse(body).data.n
          if (hangs(event)) return
          if (!delays.has(event)) delays.set(event, performance.now() - publishedAt[event]!)
          response.end()
        },
        () => response.destroy(),
      )
    const servers = [await startServer(listener), await startServer(listener)]
    const nginx = await startNginx(servers.map(({ port }) => port))
    onTestFinished(() => nginx.stop())
    await world.webhook({ url: `http://127.0.0.1:${nginx.port}/`, jitterPercent: 20 })
    world.start()

    const deploy = sleep(20 * second).then(async () => {
      for (const server of servers) await server.restart(10 * second)
    })
    const start = performance.now()
    for (let event = 0; event < events; event++) {
      await sleep(Math.max(0, start + (event * second) / perSecond - performance.now()))
      publishedAt.push(performance.now())
      // an event that hangs holds up its own key, so good events have other keys
      await world.publish([hangs(event) ? `hanging ${event}` : `k${event % 10}`])
    }
    await deploy
    await vi.waitFor(() => expect(delays.size).toBe(0.9 * events), { timeout: 30 * second })

    const latestMs = Math.max(...delays.values())
    await annotate(`the latest good event took ${Math.round(latestMs)} ms`)
    expect(latestMs).toBeLessThanOrEqual(30 * second)
    // the deploy has really made good events fail
    const retried = await world.sql(
      `select from millrace.attempts where outcome = 'delivered' and attempt > 1`,
    )
    expect(retried.length).toBeGreaterThan(0)
  },
)
