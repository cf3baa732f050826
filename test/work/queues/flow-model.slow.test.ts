// Random sends, claims and changes of limits, against a model of what may start and of what has to.
import assert from 'node:assert/strict'
import { afterAll, beforeAll, expect, it } from 'vitest'
import type { QueueChange, StartLimit } from '../../../src/base/api/queue.ts'
import { createSystemPorts, silentLog } from '../../../src/base/ports/system-ports.ts'
import { createDeployment } from '../../../src/work/jobs/deployment.ts'
import type { LimitOptions } from '../../../src/work/jobs/shared-limits.ts'
import { cancelMessages } from '../../../src/work/queues/cancel-messages.ts'
import { claimMessages, type Claimed } from '../../../src/work/queues/claim-messages.ts'
import { configureQueue } from '../../../src/work/queues/configure-queue.ts'
import type { ClaimedMessage } from '../../../src/work/queues/message.ts'
import { tenantHeader } from '../../../src/work/queues/run-headers.ts'
import { sendMessages } from '../../../src/work/queues/send-messages.ts'
import { ackMessages, failMessages, retryMessages } from '../../../src/work/queues/settle-messages.ts'
import { replaceClock } from '../../runtime/edge/support/driven-database.ts'
import { extent } from '../../support/extent.ts'
import { createRandom, testSeed, type Random } from '../../support/random.ts'
import { messageStates, openDb, type OpenDb } from './support.ts'

let open: OpenDb
beforeAll(async () => {
  open = await openDb()
  // Only the model's steps move the clock, so a seed plays the same on a busy machine.
  await open.pool.query(replaceClock)
  await open.pool.query(`select setval('public.driven_time', ${Date.now()}000)`)
})
afterAll(() => open.close())

/** The model counts in hours. That is long against the seconds for which jobs wait for each other. */
const hour = 3_600_000
const period = 3
const longestWait = 3

interface Known {
  id: number
  key: string | null
  due: number
  priority: number
  hasStarted: boolean
  /** A start limit has let it go on, so it may pass more urgent ones, also once that limit is gone (Q12). */
  mayPass?: boolean
  held?: ClaimedMessage | undefined
}

const limit = (starts: number): StartLimit => ({ starts, perMs: period * hour })
const changes: QueueChange[] = [
  ...[{ keyOrder: true }, { keyOrder: false }, { keyOrder: false }],
  ...[null, null, 2, 100_000].map((keyConcurrency) => ({ keyConcurrency })),
  ...[null, limit(2), limit(7)].map((rateLimit) => ({ rateLimit })),
  ...[null, limit(1), limit(4)].map((keyRateLimit) => ({ keyRateLimit })),
]

const sharedChanges: LimitOptions[] = [
  ...[undefined, 1, 3].map((concurrency) => ({ concurrency })),
  ...[undefined, 1, 2].map((keyConcurrency) => ({ keyConcurrency })),
  ...[undefined, limit(3), limit(9)].map((rateLimit) => ({ rateLimit })),
  ...[undefined, limit(1), limit(4)].map((keyRateLimit) => ({ keyRateLimit })),
]

/** One queue, or two jobs with a limit that they share. */
class Group {
  readonly models: Model[]
  /** Like the starts of a model. */
  readonly starts = new Map<string, number[]>()
  readonly #name: string
  readonly #random: Random
  shared: LimitOptions = {}
  now = 0
  #deploys = 0

  constructor(name: string, size: number, random: Random) {
    this.#name = name
    this.#random = random
    this.models = Array.from({ length: size }, (_, place) => new Model(`${name}-${place}`, this, random))
  }

  get hasShared(): boolean {
    return Object.values(this.shared).some(Boolean)
  }

  async step(): Promise<void> {
    const isOfJobs = this.models.length > 1
    if (isOfJobs && (this.#deploys === 0 || this.#random.chance(0.08))) await this.#deploy()
    await this.#random.pick(this.models).step()
    if (this.#random.chance(0.6)) await (isOfJobs ? this.#claimInTurns() : this.models[0]!.claimAll())
    for (const model of this.models) await model.assertStored()
  }

  async pass(ms: number): Promise<void> {
    await open.pool.query(`select setval('public.driven_time', nextval('public.driven_time') + ${ms}000)`)
    // leases don't end in this model
    await open.pool.query(
      `update millrace.messages set due_at = now() + interval '1 day' where state = 'leased'`,
    )
  }

  async #deploy(): Promise<void> {
    for (const model of this.models) model.noteWhoMayPass()
    for (const change of [0, 1].map(() => this.#random.pick(sharedChanges)))
      this.shared = { ...this.shared, ...change }
    const limit = this.hasShared ? [{ name: this.#name, options: this.shared }] : []
    // otherwise, a deploy could be taken for an older one
    const settings = { limit, maxAttempts: ++this.#deploys, handler: () => {} }
    const jobs = this.models.map(({ queue }) => ({ name: queue, ...settings }))
    const ports = { ...createSystemPorts(), log: silentLog }
    await (await createDeployment({ name: this.#name, jobs, streams: [], ports, env: {} })).sync(open.db)
  }

  /** A job may leave room to the other, but not for longer than N6 allows. */
  async #claimInTurns(): Promise<void> {
    const missed = (): Known[] => this.models.flatMap((model) => model.mayStartAt(this.now))
    // one of its exceptions: a job that can't start is passed in each of a key's two lines in turn
    const mostMs = this.shared.keyConcurrency && this.shared.keyRateLimit ? 2500 : 2000
    for (let idleRounds = 0, waitedMs = 0; ;) {
      const claims: Claimed[] = []
      for (const model of this.#random.chance(0.5) ? this.models : this.models.toReversed())
        claims.push(await model.claim())
      if (missed().length === 0) return
      if (claims.some(({ messages }) => messages.length > 0)) idleRounds = waitedMs = 0
      // every other round follows at once, because a claim may have woken the other job
      else if (++idleRounds % 2 === 0) {
        const sleepMs = Math.max(1, Math.min(...claims.map(({ nextDueMs }) => nextDueMs ?? Infinity)))
        waitedMs += sleepMs
        assert.ok(waitedMs <= mostMs, `left ${JSON.stringify([missed(), this.shared])}`)
        await this.pass(sleepMs)
      }
    }
  }
}

class Model {
  readonly queue: string
  readonly #group: Group
  readonly #random: Random
  readonly #open = new Map<number, Known>()
  /** The times of the counted starts of each key; '': of the queue. */
  readonly #starts = new Map<string, number[]>()
  #settings: QueueChange = {}
  /** By tenant, since each has its own dedupe keys (Q15). */
  readonly #debounced = new Map<string | null, { id: number; since: number }>()
  /** Who has each tenant's key of the mode `unlessFailed`. */
  readonly #unique = new Map<string | null, number>()
  started = 0

  constructor(queue: string, group: Group, random: Random) {
    this.queue = queue
    this.#group = group
    this.#random = random
  }

  get #now(): number {
    return this.#group.now
  }

  get #hasStartLimit(): boolean {
    return [this.#settings, this.#group.shared].some(
      ({ rateLimit, keyRateLimit }) => rateLimit || keyRateLimit,
    )
  }

  async step(): Promise<void> {
    const roll = this.#random.next()
    if (roll < 0.15) await this.#send()
    else if (roll < 0.25) await this.#debounce()
    else if (roll < 0.3) await this.#sendUnique()
    else if (roll < 0.6) await this.#settle()
    else if (roll < 0.65) await this.#cancel()
    else if (roll < 0.8) await this.change(this.#random.pick(changes))
    else await this.#pass()
  }

  async assertStored(): Promise<void> {
    const stored = await messageStates(open, this.queue)
    assert.deepEqual(
      stored.map(({ id }) => id),
      [...this.#open.keys()].toSorted((a, b) => a - b),
    )
  }

  /** Call it before limits change. */
  noteWhoMayPass(): void {
    if (this.#hasStartLimit) for (const one of this.#open.values()) one.mayPass = one.hasStarted
  }

  async change(change: QueueChange): Promise<void> {
    this.noteWhoMayPass()
    await configureQueue(open.db, this.queue, change)
    this.#settings = { ...this.#settings, ...change }
  }

  async #pass(): Promise<void> {
    this.#group.now++
    await this.#group.pass(hour)
  }

  #pickTenant(): string | null {
    return this.#random.pick([null, null, 'x'])
  }

  async #add(
    tenant: string | null,
    delay: number,
    fields: Partial<Parameters<typeof sendMessages>[2][number]>,
    count = 1,
  ) {
    const key = this.#random.pick([null, 'a', 'a', 'b'])
    const headers = tenant === null ? null : { [tenantHeader]: tenant }
    const message = { dataText: '1', key, headers, delayMs: delay * hour, maxAttempts: 1000, ...fields }
    const { messages } = await sendMessages(
      open.db,
      this.queue,
      Array.from({ length: count }, () => message),
    )
    for (const { id, duplicate } of messages)
      if (!duplicate)
        this.#open.set(id, {
          id,
          key,
          due: this.#now + delay,
          priority: fields.priority ?? 0,
          hasStarted: false,
        })
    return messages[0]!
  }

  async #send(): Promise<void> {
    const { pick, whole } = this.#random
    await this.#add(this.#pickTenant(), pick([0, 0, 0, 2]), { priority: pick([0, 0, -1, 1]) }, whole(1, 4))
  }

  async #debounce(): Promise<void> {
    const tenant = this.#pickTenant()
    const before = this.#debounced.get(tenant)
    const old = this.#open.get(before?.id ?? 0)
    const isReplaced = old !== undefined && !old.hasStarted
    const since = isReplaced ? before!.since : this.#now
    if (isReplaced) this.#open.delete(old.id)
    const { id } = await this.#add(tenant, 2, {
      dedupeKey: 'd',
      dedupeMode: 'debounce',
      maxDelayMs: longestWait * hour,
    })
    assert.equal(id === old?.id, since + longestWait <= this.#now)
    this.#open.get(id)!.due = Math.min(this.#now + 2, since + longestWait)
    this.#debounced.set(tenant, { id, since })
  }

  async #sendUnique(): Promise<void> {
    const tenant = this.#pickTenant()
    const holder = this.#unique.get(tenant)
    const sent = await this.#add(tenant, 0, {
      dedupeKey: 'u',
      dedupeMode: 'unlessFailed',
      dedupeWindowMs: 720 * hour,
    })
    assert.deepEqual(sent, { id: holder ?? sent.id, duplicate: holder !== undefined })
    this.#unique.set(tenant, sent.id)
  }

  #freeUniqueKeys(ids: number[]): void {
    for (const [tenant, id] of this.#unique) if (ids.includes(id)) this.#unique.delete(tenant)
  }

  async #settle(): Promise<void> {
    const held = [...this.#open.values()].filter((one) => one.held && this.#random.chance(0.6))
    const items = held.map((one) => one.held!)
    const how = this.#random.pick(['ack', 'ack', 'retry', 'retry', 'fail'])
    const delay = this.#random.whole(0, 2)
    if (how === 'ack') await ackMessages(open.db, this.queue, items)
    else if (how === 'fail')
      await failMessages(
        open.db,
        this.queue,
        items.map((one) => ({ ...one, reason: 'no' })),
      )
    else
      await retryMessages(
        open.db,
        this.queue,
        items.map((one) => ({ ...one, delayMs: delay * hour })),
      )
    for (const one of held) {
      Object.assign(one, { held: undefined, due: this.#now + delay })
      if (how !== 'retry') this.#open.delete(one.id)
      if (how === 'fail') this.#freeUniqueKeys([one.id])
    }
  }

  async #cancel(): Promise<void> {
    const ids = [...this.#open.values()]
      .filter(({ held }) => !held && this.#random.chance(0.3))
      .map(({ id }) => id)
    await cancelMessages(open.db, this.queue, ids)
    for (const id of ids) this.#open.delete(id)
    this.#freeUniqueKeys(ids)
  }

  /** Claims for as long as the answers say so. Then nothing may be left, and the time to look again must not be late. */
  async claimAll(): Promise<void> {
    for (;;) {
      const claim = await this.claim()
      assert.equal(claim.hasSkipped, undefined)
      if (claim.nextDueMs === 0) continue
      const sleep = Math.min(period + 1, Math.ceil((claim.nextDueMs ?? Infinity) / hour - 0.5))
      const missed = this.mayStartAt(this.#now + Math.max(0, sleep - 1))
      return assert.deepEqual(missed, [], `left ${JSON.stringify([missed, this.#settings])}`)
    }
  }

  async claim(): Promise<Claimed> {
    const claim = await claimMessages(open.db, this.queue, {
      limit: this.#random.whole(1, 6),
      leaseMs: 24 * hour,
    })
    // a worker would claim again at once, for ever
    assert.ok(claim.messages.length > 0 || claim.nextDueMs !== 0, 'a claim has made no progress')
    for (const held of claim.messages) this.#start(held)
    for (const { id } of claim.messages) this.#assertNoneMoreUrgent(this.#open.get(id)!)
    return claim
  }

  mayStartAt(at: number): Known[] {
    return [...this.#open.values()].filter((one) => this.#mayStart(one, at))
  }

  #start(held: ClaimedMessage): void {
    const message = this.#open.get(held.id)!
    assert.ok(
      this.#mayStart(message, this.#now),
      `started ${JSON.stringify([message, this.#settings, this.#group.shared])}`,
    )
    for (const { times, subject } of this.#limitsOf(message))
      times.set(subject, [...(times.get(subject) ?? []), this.#now])
    Object.assign(message, { held, hasStarted: true })
    this.started++
  }

  /** Start limits let messages pass that have started before (Q11). */
  #assertNoneMoreUrgent({ id, key, priority, mayPass }: Known): void {
    const { keyOrder = true, keyConcurrency } = this.#settings
    if (key === null || (keyOrder && !keyConcurrency) || this.#hasStartLimit || mayPass) return
    const passed = [...this.#open.values()].filter(
      (one) => one.key === key && !one.held && one.due <= this.#now && one.priority < priority,
    )
    assert.deepEqual(passed, [], `${id} has passed ${JSON.stringify([passed, this.#settings])}`)
  }

  #limitsOf({ key, hasStarted }: Known): { times: Map<string, number[]>; subject: string; starts: number }[] {
    const owners = [
      { times: this.#starts, ...this.#settings },
      { times: this.#group.starts, ...this.#group.shared },
    ]
    return (hasStarted ? [] : owners).flatMap(({ times, rateLimit, keyRateLimit }) => [
      ...(rateLimit ? [{ times, subject: '', ...(rateLimit as StartLimit) }] : []),
      ...(keyRateLimit && key !== null ? [{ times, subject: key, ...(keyRateLimit as StartLimit) }] : []),
    ])
  }

  #hasSharedPlace({ key }: Known): boolean {
    const { concurrency = Infinity, keyConcurrency = Infinity } = this.#group.shared
    const running = this.#group.models
      .flatMap((model) => [...model.#open.values()])
      .filter(({ held }) => held)
    return (
      running.length < concurrency &&
      running.filter((one) => key !== null && one.key === key).length < keyConcurrency
    )
  }

  #mayStart(message: Known, at: number): boolean {
    const { keyOrder = true, keyConcurrency } = this.#settings
    const places = keyConcurrency ?? 1
    const ofKey = [...this.#open.values()].filter(({ key }) => key !== null && key === message.key)
    const hasRoom = this.#limitsOf(message).every(
      ({ times, subject, starts }) =>
        (times.get(subject) ?? []).filter((time) => time > at - period).length < starts,
    )
    const isInTurn = !keyOrder || places > 1 || ofKey.every(({ id }) => id >= message.id)
    return (
      !message.held &&
      message.due <= at &&
      ofKey.filter(({ held }) => held).length < places &&
      isInTurn &&
      hasRoom &&
      this.#hasSharedPlace(message)
    )
  }
}

const seed = testSeed()

/** Returns how many messages have started. */
async function play(name: string, size: number, daySeed: string): Promise<number> {
  const group = new Group(`${name}-${daySeed}`, size, createRandom(daySeed))
  for (const model of group.models) await model.change({})
  for (let step = 0; step < 150; step++) await group.step()
  return group.models.reduce((sum, { started }) => sum + started, 0)
}

const seeds = Array.from({ length: extent(3, 40) }, (_, day) => `${seed}-${day}`)

it.each(seeds)(
  'Q11, Q12, Q13: exactly those messages start that the limits, the order and the dedupe modes allow (seed %s)',
  async (daySeed) => expect(await play('flow', 1, daySeed)).toBeGreaterThan(0),
)

const passedInTwoLines = '463ec6a3-38'
const orderedWhileWaiting = '19923cc1-9'

it.each(extent(seeds.slice(0, 1), [...new Set([...seeds, passedInTwoLines, orderedWhileWaiting])]))(
  'Q14: so do the runs of two jobs, while deploys change a limit that they share (seed %s)',
  async (daySeed) => expect(await play('shared', 2, daySeed)).toBeGreaterThan(0),
)
