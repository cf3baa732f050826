// P117 to P120: what a healthy endpoint waits for after trouble, with default settings and real `millrace forward` processes.
//
// Each case has its own database, API and forwarders. 50 customers with four keys each get 10 events a second, and all endpoints answer
// in 50 to 200 ms. Seconds count from the end of the trouble, or from just before the publish if that is later. The cases with one
// forwarder run at the same time, once their processes have started. `--before` measures that checkout in the same way, on its own tables.
//
// Time is real, with two exceptions. An event that hasn't arrived after a while counts with the time of its key's planned retry, or
// else with the end of the wait. And of the 20 minutes, only the first 10 seconds are real. Then the customer's stored times are moved
// back minute by minute, and the forwarder makes the attempts that fall due.
//
// - An endpoint that is down answers 503. Three keys get an event at the start, and a second one later. The next event is for one of
//   these keys, 2 s after the outage. The backlog has started when the first events of all three keys have arrived.
// - The endpoint of the burst refuses a request with 429 and `Retry-After: 1` if it has accepted ten in the last second.
// - Of two forwarders, the one is killed that delivers to a further customer with 10 events a second. The figure is the worst delay of
//   any event, in three tries at the same time: a forwarder that holds no webhook at that moment delays nothing.
import { setTimeout as delay } from 'node:timers/promises'
import type { Case, Part, Sample } from '../harness/case.ts'
import type { Lab } from '../harness/lab.ts'
import type { Forwarder } from '../harness/named-forwarders.ts'
import { isAmong } from '../harness/options.ts'
import { passMinutes } from '../harness/pass-minutes.ts'
import { openScene, type Scene } from '../harness/scene.ts'
import { holdsWithin, checkoutsOf } from '../harness/service.ts'

interface Trouble extends Pick<Case, 'id' | 'title' | 'units'> {
  /** Default: 1. */
  forwarders?: number
  play(scene: Scene): Promise<Sample>
}

const keys = ['a', 'b', 'c']
const secondsBetween = (from: number, to: number): number => (to - from) / 1000

async function downUntilNextEvent(scene: Scene): Promise<Sample> {
  let isDown = true
  let requests = 0
  await scene.addCustomer('down', () => {
    requests++
    return isDown ? 503 : 200
  })
  const heads = await scene.publish('down', keys)
  await Promise.all([delay(2_000).then(() => scene.publish('down', keys)), delay(10_000)])
  // a busy machine may delay the second attempts, which would then end the wait
  await holdsWithin(30_000, () => requests >= 2 * keys.length)
  await passMinutes(scene.pool, 'down', 20)
  isDown = false
  await delay(2_000)
  const next = await scene.publish('down', keys.slice(0, 1))
  const [nextAt, backlogAt] = await Promise.all(
    [next, heads].map((events) => scene.lastArrival(events, 10_000)),
  )
  return { next: secondsBetween(next[0]!.at, nextAt!), backlog: secondsBetween(next[0]!.at, backlogAt!) }
}

async function burst(scene: Scene): Promise<Sample> {
  const acceptedAt: number[] = []
  let refusals = 0
  await scene.addCustomer('limited', () => {
    const isFull = performance.now() - (acceptedAt.at(-10) ?? -Infinity) < 1_000
    if (isFull) refusals++
    else acceptedAt.push(performance.now())
    return isFull ? 429 : 200
  })
  const events = await scene.publish(
    'limited',
    Array.from({ length: 200 }, (_, n) => `k${n}`),
  )
  return { last: secondsBetween(events[0]!.at, await scene.lastArrival(events, 45_000)), refusals }
}

async function hang(scene: Scene): Promise<Sample> {
  let requests = 0
  await scene.addCustomer('quiet', () => (++requests === 1 ? 'never' : 200))
  await scene.publish('quiet', ['hangs'])
  await holdsWithin(10_000, () => requests > 0)
  await delay(1_500)
  const other = await scene.publish('quiet', ['other'])
  return { other: secondsBetween(other[0]!.at, await scene.lastArrival(other, 20_000)) }
}

async function killForwarder(scene: Scene): Promise<Sample> {
  await scene.addCustomer('busy')
  scene.startTraffic('busy')
  await delay(3_000)
  // the checkout of `--before` may have no receipts
  const { rows: logs } = await scene.pool.query<{ name: string }>(
    `select coalesce(to_regclass('millrace.delivery_receipts'), 'millrace.successes')::text as name`,
  )
  const lastSender = async (): Promise<Forwarder | undefined> => {
    const { rows } = await scene.pool.query<{ worker: string }>(
      `select s.worker from ${logs[0]!.name} s join millrace.webhooks w on w.id = s.webhook_id
         where w.tenant = 'busy' order by s.id desc limit 1`,
    )
    return scene.forwarders.find(({ name }) => name === rows[0]?.worker)
  }
  if (!(await holdsWithin(30_000, async () => (await lastSender()) !== undefined)))
    throw new Error('no forwarder has saved a delivery')
  process.kill((await lastSender())!.process.pid, 'SIGKILL')
  const lostAt = performance.now()
  await delay(1_000)
  await scene.lastArrival([...scene.published], 45_000)
  await scene.stopTraffic()
  const endAt = await scene.lastArrival(scene.published, 45_000)
  const delays = scene.published.map(({ n, at }) =>
    secondsBetween(Math.max(at, lostAt), scene.endpoints.arrivals.get(n) ?? endAt),
  )
  return { worst: Math.max(...delays) }
}

const ofEndpoints: Trouble[] = [
  {
    id: 'delays-down-20min',
    title: "an endpoint is down for 20 minutes: the next event, and the backlog's start",
    units: { next: 's', backlog: 's' },
    play: downUntilNextEvent,
  },
  {
    id: 'delays-burst',
    title: 'a burst of 200 to an endpoint that takes 10 a second',
    units: { last: 's', refusals: 'refusals' },
    play: burst,
  },
  { id: 'delays-hang', title: 'one request hangs: another key', units: { other: 's' }, play: hang },
]

const killed: Trouble = {
  id: 'delays-killed',
  title: 'one of two forwarders is killed',
  units: { worst: 's' },
  forwarders: 2,
  play: killForwarder,
}

/** Starting and ending processes takes CPU time, so none of that happens while a case is measured. */
async function playTogether(lab: Lab, checkout: string, troubles: Trouble[]): Promise<Sample[]> {
  const opening = troubles.map(({ forwarders = 1 }) => openScene(lab, checkout, forwarders))
  try {
    const scenes = await Promise.all(opening)
    for (const scene of scenes) scene.startTraffic()
    await delay(2_000)
    return await Promise.all(troubles.map(({ play }, n) => play(scenes[n]!).finally(scenes[n]!.stopTraffic)))
  } finally {
    await Promise.allSettled(opening.map(async (scene) => (await scene).close()))
  }
}

export const delays: Part = {
  async open(lab, options) {
    const checkouts = checkoutsOf(options)
    const troubles = ofEndpoints.filter(({ id }) => isAmong(options.cases, id))
    const samples: Record<string, Sample[]> = {}
    const caseOf = ({ id, title, units }: Trouble, measure: (checkout: string) => Promise<Sample>): Case => ({
      id,
      title,
      units,
      once: true,
      contestants: checkouts.map(([name, checkout]) => ({ name, measure: () => measure(checkout) })),
    })
    return {
      cases: [
        ...troubles.map((trouble, n) =>
          caseOf(
            trouble,
            async (checkout) => (samples[checkout] ??= await playTogether(lab, checkout, troubles))[n]!,
          ),
        ),
        caseOf(killed, async (checkout) => {
          const tries = await playTogether(lab, checkout, [killed, killed, killed])
          return { worst: Math.max(...tries.map(({ worst }) => worst!)) }
        }),
      ],
      close: async () => {},
    }
  },
}
