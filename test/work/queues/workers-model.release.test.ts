// Random days in production: after each step, what has started is checked against a model of what may start.
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest'
import type { QueueChange } from '../../../src/base/api/queue.ts'
import { cancelMessages } from '../../../src/work/queues/cancel-messages.ts'
import { configureQueue } from '../../../src/work/queues/configure-queue.ts'
import { listDeadLetters } from '../../../src/work/queues/dead-letters.ts'
import { sendMessages } from '../../../src/work/queues/send-messages.ts'
import { turnOffAnnouncements } from '../../system/silence/support/no-announcements.ts'
import { extent } from '../../support/extent.ts'
import { findOpenWork } from '../../support/open-work.ts'
import { createRandom, testSeed, type Random } from '../../support/random.ts'
import { Crew, type Job, type Kind } from './crew.ts'
import { messageStates, openDb, type OpenDb } from './support.ts'

let open: OpenDb
beforeAll(async () => {
  open = await openDb()
  await turnOffAnnouncements(open.pool.options.connectionString!)
})
afterAll(() => open.close())

interface Known {
  id: number
  key: string | null
  /** In the mode `replace`. */
  dedupeKey: string | null
  maxAttempts: number
  /** When it was replaced, a worker had claimed it and not started it yet. */
  mayStartOnce: boolean
  failures: number
  /** How often it was running in a process that was killed. */
  crashes: number
  isDone: boolean
}

/** The rates allow one start in a test, so whatever waits for them has to move when they are removed. */
const noLimits = {
  paused: false,
  concurrency: null,
  keyConcurrency: null,
  rateLimit: null,
  keyRateLimit: null,
}
const changes: QueueChange[] = [
  ...[{ paused: true }, { concurrency: 1 }, { concurrency: 3 }, { keyConcurrency: 2 }],
  ...[{ rateLimit: 0.002 }, { keyRateLimit: 0.002 }, noLimits, noLimits, noLimits, noLimits],
]

class Day {
  readonly violations: string[] = []
  readonly known = new Map<number, Known>()
  readonly #crew: Crew
  readonly #random: Random
  #settings: QueueChange = noLimits
  /** While a change takes effect: the messages that were claimed under the limits before it. */
  #claimedBefore = new Set<number>()

  constructor(crew: Crew, random: Random) {
    this.#crew = crew
    this.#random = random
    crew.onStart = (job) => this.#check(job)
  }

  async step(): Promise<void> {
    const roll = this.#random.next()
    if (this.#crew.members.size < 2) await this.#start()
    else if (roll < 0.25) await this.#send()
    else if (roll < 0.7) this.#end(0.7, 0.3)
    else if (roll < 0.85) await this.#change(this.#random.pick(changes))
    else await this.#interrupt(roll < 0.9 ? 'stop' : 'kill')
    await this.#crew.pass(this.#random.pick([5, 5, 5, 500]))
    await this.#crew.hear()
  }

  /** Sends messages, and holds them in a transaction while the workers hear of them. Its rollback wakes nobody. */
  async sendAndHold(): Promise<void> {
    const before = this.known.size
    await this.#send()
    // a claim skips these, and nothing else waits for them
    const held = [...this.known.values()]
      .slice(before)
      .filter(({ key, dedupeKey }) => (key ?? dedupeKey) === null)
    const tx = await open.pool.connect()
    await tx.query('begin')
    await cancelMessages(
      open.db,
      this.#crew.queue,
      held.map(({ id }) => id),
      { tx },
    )
    await this.#crew.hear()
    await this.#crew.pass(this.#random.pick([5, 500]))
    await this.#crew.hear()
    await tx.query('rollback').finally(() => tx.release())
  }

  /** Only handlers end, until none has started for two seconds. Returns what is still due then. */
  async silence(): Promise<string[]> {
    for (let idleMs = 0; idleMs < 2_000; idleMs = this.#crew.running.size > 0 ? 0 : idleMs + 250) {
      this.#end(1, 0.2)
      await this.#crew.pass(250)
      await this.#crew.hear()
    }
    const work = await findOpenWork(
      async (...given) => (await open.pool.query(...given)).rows,
      [this.#crew.queue],
    )
    return work.filter(({ isDue }) => isDue).map(({ what }) => what)
  }

  /** Removes all limits, and lets everything succeed. */
  async finish(): Promise<void> {
    await this.#change(noLimits)
    for (let idle = 0; idle < 3; idle = this.#crew.running.size > 0 ? 0 : idle + 1) {
      this.#end(1, 0)
      await this.#crew.pass(1000)
      await this.#crew.wake()
    }
  }

  newerThan({ id, dedupeKey }: Known): Known[] {
    return [...this.known.values()].filter(
      (other) => dedupeKey !== null && other.dedupeKey === dedupeKey && other.id > id,
    )
  }

  #check({ id, attempt }: Job): void {
    const message = this.known.get(id)!
    const { paused, concurrency, keyConcurrency } = this.#settings
    const running = [...this.#crew.running].map((job) => this.known.get(job.id)!)
    const hasSameKey = ({ key }: Known): boolean => key !== null && key === message.key
    const isOpen = (other: Known): boolean => !other.isDone && !mayBeDead(other)
    const overtakes = [...this.known.values()].some(
      (other) => hasSameKey(other) && other.id < id && isOpen(other),
    )
    const broken = {
      'after it was done': message.isDone,
      'beside itself': running.filter((other) => other === message).length > 1,
      'during a pause': paused,
      ...(!this.#claimedBefore.delete(id) && {
        'above the concurrency': running.length > (concurrency ?? Infinity),
        'above the concurrency of its key': running.filter(hasSameKey).length > (keyConcurrency ?? 1),
        'out of order': keyConcurrency === null && overtakes,
      }),
      'after it was replaced': this.newerThan(message).length > 0 && !message.mayStartOnce,
      'with an attempt lost': attempt > message.failures + message.crashes + 1,
      'with a failure forgotten': attempt <= message.failures || attempt > message.maxAttempts,
    }
    for (const [rule, isBroken] of Object.entries(broken))
      if (isBroken) this.violations.push(`${id} started ${rule}`)
    message.mayStartOnce = false
  }

  #start(): Promise<unknown> {
    const { whole } = this.#random
    return this.#crew.start({ concurrency: whole(1, 4), prefetch: whole(0, 6), places: whole(1, 5) })
  }

  async #send(): Promise<void> {
    const { whole, pick } = this.#random
    for (let left = whole(1, 5); left > 0; left--) {
      const key = pick([null, null, null, 'a', 'b'])
      const fields = {
        key,
        dedupeKey: key === null ? pick([null, null, 'x']) : null,
        maxAttempts: whole(1, 3),
      }
      const { messages } = await sendMessages(open.db, this.#crew.queue, [
        {
          ...fields,
          dataText: '1',
          backoff: { baseMs: 0 },
          ...(fields.dedupeKey && { dedupeMode: 'replace' }),
        },
      ])
      const { id } = messages[0]!
      this.known.set(id, { ...fields, id, mayStartOnce: false, failures: 0, crashes: 0, isDone: false })
    }
    const running = new Set([...this.#crew.running].map(({ id }) => id))
    for (const { id, state } of await messageStates(open, this.#crew.queue))
      this.known.get(id)!.mayStartOnce = state === 'leased' && !running.has(id)
  }

  #end(share: number, failing: number): void {
    for (const job of [...this.#crew.running].filter(() => this.#random.chance(share))) {
      const message = this.known.get(job.id)!
      message.isDone = !this.#random.chance(failing)
      if (message.isDone) job.succeed()
      else {
        message.failures++
        job.fail()
      }
    }
  }

  /** A pause reaches messages that were claimed ahead with its notification, and a limit within half a second. */
  async #change(change: QueueChange): Promise<void> {
    const states = await messageStates(open, this.#crew.queue)
    this.#claimedBefore = new Set(states.filter(({ state }) => state === 'leased').map(({ id }) => id))
    await configureQueue(open.db, this.#crew.queue, change)
    this.#settings = { ...this.#settings, ...change }
    await this.#crew.hear()
    await this.#crew.pass(change.paused === true ? 50 : 500)
    this.#claimedBefore.clear()
  }

  async #interrupt(how: 'stop' | 'kill'): Promise<void> {
    const member = this.#random.pick([...this.#crew.members])
    for (const job of this.#crew.running)
      if (how === 'kill' && job.member === member) this.known.get(job.id)!.crashes++
    await this.#crew[how](member)
    // stands in for the timers that the others have set for the end of its leases
    if (how === 'kill') await this.#crew.wake()
  }
}

function mayBeDead({ failures, crashes, maxAttempts }: Known): boolean {
  return failures + crashes >= maxAttempts
}

const seed = testSeed()
const days = extent(2, 10)
const cases = (['work', 'push'] as const).flatMap((kind) =>
  Array.from({ length: days }, (_, day): [Kind, string] => [kind, `${seed}-${day}`]),
)

it.each(cases)(
  'Q1, Q2, Q7, Q8, Q9: %s survives pauses, changed limits, replaced data, stops and kills (seed %s)',
  async (kind, daySeed) => {
    const crew = await Crew.create(open, kind)
    const day = new Day(crew, createRandom(daySeed))
    for (let step = 0; step < 150; step++) await day.step()
    await day.finish()

    expect(day.violations).toEqual([])
    expect(await messageStates(open, crew.queue)).toEqual([])
    const dead = new Set((await listDeadLetters(open.db, crew.queue, { limit: 1000 })).map(({ id }) => id))
    const unexplained = [...day.known.values()].filter((message) =>
      dead.has(message.id)
        ? message.isDone || !mayBeDead(message)
        : !message.isDone && day.newerThan(message).length === 0,
    )
    expect(unexplained).toEqual([])
    expect(crew.started.length).toBeGreaterThan(10)
  },
)

it.each(cases)(
  'N6: %s leaves nothing due in the silence after each short round (seed %s)',
  async (kind, daySeed) => {
    const crew = await Crew.create(open, kind)
    onTestFinished(await crew.listen())
    const random = createRandom(daySeed)
    const day = new Day(crew, random)
    // with some seeds, a pause or a rate holds nearly everything back for the first 30 rounds
    for (let round = 0; round < (crew.started.length > 10 ? 30 : 150); round++) {
      for (let left = random.whole(1, 3); left > 0 || crew.members.size === 0; left--) await day.step()
      if (random.chance(0.5)) await day.sendAndHold()
      expect(await day.silence(), `round ${round}`).toEqual([])
    }
    expect(day.violations).toEqual([])
    expect(crew.started.length).toBeGreaterThan(10)
  },
)
