// P117 to P121: what a healthy endpoint waits for after trouble, with default settings and real `millrace forward` processes.
//
// Each case has its own database, API and forwarders. 50 customers with four keys each get 10 events a second, and all endpoints answer
// in 50 to 200 ms. Seconds count from the end of the trouble, or from just before the publish if that is later. The cases with a lost
// forwarder run at the same time. So do those with refusals, and all the others, once their processes have started. `--before` measures that checkout in the
// same way, on its own tables.
//
// Time is real, with two exceptions. An event that hasn't arrived after a while counts with the time of its key's planned retry, or
// else with the end of the wait. And of the 20 minutes, only the first 10 seconds are real. Then the customer's stored times are moved
// back minute by minute, and the forwarder makes the attempts that fall due.
//
// - An endpoint that is down answers 503. Three keys get an event at the start, and a second one later. The next event is for one of
//   these keys, 2 s after the outage. The backlog has started when the first events of all three keys have arrived.
// - The endpoint of the burst refuses a request with 429 and `Retry-After: 1` if it has accepted ten in the last second.
// - The endpoints that refuse some requests get steady traffic for one or two minutes (harness/refusing-endpoints.ts). The figure counts
//   the events that they would take, and that haven't arrived 7 s later.
// - Of two forwarders, the one is lost that delivers to a further customer with 10 events a second. A proxy cuts it off by dropping
//   all bytes. The figure is the worst delay of any event.
// - Postgres is away when proxies reset all connections of the forwarders, also new ones. Nobody publishes meanwhile. It begins while a
//   customer is getting 20 events of one key.
import { setTimeout as delay } from 'node:timers/promises'
import type { Case, Part, Sample } from '../harness/case.ts'
import type { Lab } from '../harness/lab.ts'
import { isAmong } from '../harness/options.ts'
import { passMinutes } from '../harness/pass-minutes.ts'
import type { Forwarder, Forwarders } from '../harness/proxied-forwarders.ts'
import { playRefusing, refusingEndpoints } from '../harness/refusing-endpoints.ts'
import { openScene, type Scene } from '../harness/scene.ts'
import { holdsWithin, prepareCheckouts } from '../harness/service.ts'

interface Trouble extends Pick<Case, 'id' | 'title' | 'units'> {
  /** Default: one, without a pooler. */
  forwarders?: Forwarders
  play(scene: Scene): Promise<Sample>
}

const keys = ['a', 'b', 'c']
const secondsBetween = (from: number, to: number): number => (to - from) / 1000

async function downUntilNextEvent(scene: Scene, minutes: number): Promise<Sample> {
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
  await passMinutes(scene.pool, 'down', minutes)
  isDown = false
  await delay(2_000)
  const next = await scene.publish('down', keys.slice(0, 1))
  const [nextAt, backlogAt] = await Promise.all(
    [next, heads].map((events) => scene.lastArrival(events, 10_000)),
  )
  return { next: secondsBetween(next[0]!.at, nextAt!), backlog: secondsBetween(next[0]!.at, backlogAt!) }
}

/** The newest events come after 6, 7 and 8 seconds, so their second attempts find the endpoint healthy. */
async function downWithoutLaterEvent(scene: Scene): Promise<Sample> {
  let upAt = Infinity
  const answer = (): number => (performance.now() < upAt ? 503 : 200)
  await scene.addCustomer('ordered', answer)
  await scene.addCustomer('unordered', answer, 'none')
  upAt = performance.now() + 10_000
  async function newestOf(tenant: string): Promise<number> {
    await scene.publish(tenant, keys)
    const newest = await Promise.all(
      keys.map((key, n) => delay(6_000 + 1_000 * n).then(() => scene.publish(tenant, [key]))),
    )
    return secondsBetween(upAt, await scene.lastArrival(newest.flat(), 15_000))
  }
  const [newest, unordered] = await Promise.all([newestOf('ordered'), newestOf('unordered')])
  return { newest, unordered, added: newest - unordered }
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

async function loseForwarder(scene: Scene, lose: (forwarder: Forwarder) => void): Promise<Sample> {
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
  lose((await lastSender())!)
  const lostAt = performance.now()
  // a forwarder that is cut off still sends what it has read
  await delay(1_000)
  await scene.lastArrival([...scene.published], 45_000)
  await scene.stopTraffic()
  const endAt = await scene.lastArrival(scene.published, 45_000)
  const delays = scene.published.map(({ n, at }) =>
    secondsBetween(Math.max(at, lostAt), scene.endpoints.arrivals.get(n) ?? endAt),
  )
  return { worst: Math.max(...delays) }
}

async function losePostgres(scene: Scene, awayMs: number): Promise<Sample> {
  const proxies = scene.forwarders.flatMap((forwarder) => forwarder.proxies)
  await scene.addCustomer('busy')
  const events = await scene.publish(
    'busy',
    Array.from({ length: 20 }, () => 'k'),
  )
  await scene.lastArrival(events.slice(0, 1), 10_000)
  for (const proxy of proxies) proxy.refuse()
  await Promise.all([scene.stopTraffic(), delay(awayMs)])
  for (const proxy of proxies) proxy.heal()
  scene.startTraffic()
  await delay(5_000)
  await scene.stopTraffic()
  // the requests of a lease that nobody gives back are repeated when it ends
  const isSettled = async (): Promise<boolean> =>
    (await scene.pool.query('select from millrace.webhook_leases where held > 0')).rowCount === 0 &&
    scene.endpoints.arrivals.size === scene.published.length
  if (!(await holdsWithin(60_000, isSettled))) throw new Error('delivery has not recovered after a minute')
  return { repeats: scene.endpoints.repeats() }
}

const losses: Record<string, (forwarder: Forwarder) => void> = {
  killed: ({ process: { pid } }) => process.kill(pid, 'SIGKILL'),
  frozen: ({ process: { pid } }) => process.kill(pid, 'SIGSTOP'),
  'cut off': ({ proxies }) => proxies.forEach((proxy) => proxy.blackhole()),
}

const ofEndpoints: Trouble[] = [
  ...[0, 20].map((minutes): Trouble => ({
    id: `delays-down-${minutes === 0 ? '10s' : `${minutes}min`}`,
    title: `an endpoint is down for ${minutes === 0 ? '10 s' : `${minutes} minutes`}: the next event, and the backlog's start`,
    units: { next: 's', backlog: 's' },
    play: (scene) => downUntilNextEvent(scene, minutes),
  })),
  {
    id: 'delays-no-later-event',
    title: "an endpoint is down for 10 s, and no later event comes: the keys' newest events",
    units: { newest: 's', unordered: 's without order', added: 's more' },
    play: downWithoutLaterEvent,
  },
  {
    id: 'delays-burst',
    title: 'a burst of 200 to an endpoint that takes 10 a second',
    units: { last: 's', refusals: 'refusals' },
    play: burst,
  },
  { id: 'delays-hang', title: 'one request hangs: another key', units: { other: 's' }, play: hang },
]

const ofRefusals: Trouble[] = Object.entries(refusingEndpoints).map(([id, endpoint]) => ({
  id: `delays-refuses-${id}`,
  title: `an endpoint ${endpoint.title}`,
  units: { missing: 'missing' },
  play: (scene) => playRefusing(scene, endpoint),
}))

const ofForwarders: Trouble[] = Object.entries(losses).flatMap(([loss, lose]) =>
  [false, true].map((hasPooler): Trouble => ({
    id: `delays-${loss.replace(' ', '-')}${hasPooler ? '-pooler' : ''}`,
    title: `one of two forwarders is ${loss}${hasPooler ? ', behind PgBouncer' : ''}`,
    units: { worst: 's' },
    forwarders: { count: 2, hasPooler },
    play: (scene) => loseForwarder(scene, lose),
  })),
)

const ofPostgres: Trouble[] = [7, 40].flatMap((seconds) =>
  [1, 2].map((count): Trouble => ({
    id: `delays-away-${seconds}s-${count}`,
    title: `Postgres is away for ${seconds} s, with ${count === 1 ? 'one forwarder' : 'two forwarders'}`,
    units: { repeats: 'repeats' },
    forwarders: { count },
    play: (scene) => losePostgres(scene, seconds * 1000),
  })),
)

/** Starting and ending processes takes CPU time, so none of that happens while a case is measured. */
async function playTogether(lab: Lab, checkout: string, troubles: Trouble[]): Promise<Sample[]> {
  const opening = troubles.map(({ forwarders = { count: 1 } }) => openScene(lab, checkout, forwarders))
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
  name: 'delays',
  keepsEarlierBuild: true,
  async open(lab, options) {
    const checkouts = await prepareCheckouts(options)
    function casesOf(group: Trouble[]): Case[] {
      const troubles = group
        .filter(({ id }) => isAmong(options.cases, id))
        .slice(0, options.quick ? 1 : undefined)
      const samples: Record<string, Sample[]> = {}
      return troubles.map(({ id, title, units }, n) => ({
        id,
        title,
        units,
        once: true,
        contestants: checkouts.map(([name, checkout]) => ({
          name,
          measure: async () => (samples[name] ??= await playTogether(lab, checkout, troubles))[n]!,
        })),
      }))
    }
    return {
      cases: [[...ofEndpoints, ...ofPostgres], ofRefusals, ofForwarders].flatMap(casesOf),
      close: async () => {},
    }
  },
}
