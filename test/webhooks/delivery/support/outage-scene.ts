import { createNodePostgresDb } from '../../../../src/postgres/db/drivers/node-postgres.ts'
import type { EngineSettings } from '../../../../src/webhooks/engine/limits/settings.ts'
import type { DrivenClock } from '../../../support/clock.ts'
import { createTcpProxy, type TcpProxy } from '../../../support/tcp-proxy.ts'
import { startMember, type Member } from './fleet.ts'
import { createScriptedEndpoint, type Arrival } from './script.ts'
import { ageLeases, type World } from './world.ts'

/** An engine with a network of its own to the database. */
export interface Worker extends Member {
  network: TcpProxy
}

/** One webhook with a backlog, whose leases follow a driven clock. An event takes 120 ms, and all have one key. */
export interface OutageScene {
  clock: DrivenClock
  history: Arrival[]
  /** The first worker takes the webhook. */
  start(name: string, settings: Partial<EngineSettings>): Promise<Worker>
  pass(ms: number): Promise<void>
  /** Waits until no statement is under way. */
  settle(): Promise<void>
  /** Returns the requests that begin in this time. */
  requestsIn(ms: number): Promise<Arrival[]>
  /** The offsets that were sent more than once. */
  repeats(): number[]
}

const stepMs = 250

export async function createOutageScene(world: World): Promise<OutageScene> {
  const clock = world.drivenClock()
  const { history, deliveryFor } = createScriptedEndpoint(clock, () => ['slow'])
  const workers: Worker[] = []
  await world.webhook()
  await world.publish(Array.from({ length: 500 }, () => 'key'))
  let agedAt = performance.now()

  async function settle(): Promise<void> {
    do await new Promise((resolve) => setTimeout(resolve, 1))
    while (workers.some(({ counting }) => counting.underWay() > 0))
  }

  async function pass(ms: number): Promise<void> {
    for (let passed = 0; passed < ms; passed += stepMs) {
      // the database's clock has gone on by itself
      const realMs = performance.now() - agedAt
      agedAt += realMs
      await ageLeases(world, stepMs - realMs)
      await clock.advance(stepMs)
      await settle()
    }
  }

  return {
    clock,
    history,
    pass,
    settle,
    async start(name, settings) {
      const { hostname, port } = new URL(world.url)
      const network = await createTcpProxy({ host: hostname, port: Number(port) })
      const db = createNodePostgresDb({ url: network.through(world.url) })
      const member = startMember({ name, db, delivery: deliveryFor(name), settings, clock })
      const worker = { ...member, network }
      workers.push(worker)
      world.onClose(async () => {
        await member.stop(0)
        await db.close()
        await network.close()
      })
      await settle()
      await pass(1_000)
      return worker
    },
    async requestsIn(ms) {
      const { length } = history
      await pass(ms)
      return history.slice(length)
    },
    repeats: () => history.map(({ offset }) => offset).filter((offset, n, all) => all.indexOf(offset) < n),
  }
}
