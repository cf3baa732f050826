import type { SQL } from 'drizzle-orm'
import type { Db } from '../../../src/postgres/db/port.ts'
import type { TimerHandle } from '../../../src/base/ports/ports.ts'
import { createSystemPorts } from '../../../src/base/ports/system-ports.ts'
import { createWaker, type Waker } from '../../../src/base/ports/waker.ts'
import { configureQueue } from '../../../src/work/queues/configure-queue.ts'
import { createPusher, defaultPushSettings } from '../../../src/work/queues/push/pusher.ts'
import { workQueue } from '../../../src/work/queues/work/work-queue.ts'
import { Memory, Places } from '../../../src/webhooks/engine/limits/limits.ts'
import type { Sender, SendResult } from '../../../src/webhooks/sending/sender.ts'
import { createDrivenClock } from '../../support/clock.ts'
import type { OpenDb } from './support.ts'
import { sealer } from '../../support/encryption.ts'

/** How messages are processed: by a handler, or by a request to the queue's target. */
export type Kind = 'work' | 'push'

/** An attempt that has started. It runs until the test ends it. */
export interface Job {
  id: number
  queue: string
  attempt: number
  member: Member
  /** Only for handlers. */
  signal?: AbortSignal
  succeed(): void
  fail(error?: unknown): void
}

export interface MemberOptions {
  concurrency?: number
  prefetch?: number
  /** For requests to all targets together. */
  places?: number
  timeoutMs?: number
}

const leaseMs = 3_600_000
const stopGraceMs = 100

/** One process with a worker or a pusher, and a clock of its own. */
export class Member {
  readonly clock = createDrivenClock()
  readonly statements = new Set<Promise<unknown>>()
  readonly leases = new Set<string>()
  statementCount = 0
  isDead = false
  /** Runs before the process learns that it has claimed something. */
  onLease = async (): Promise<void> => {}
  /** Runs before the process gets any other answer. */
  onAnswer = async (): Promise<void> => {}
  readonly stop: () => Promise<void>
  readonly #crew: Crew
  readonly #wakers: Waker[] = []
  readonly #look: (() => Promise<unknown>) | undefined

  constructor(crew: Crew, { concurrency = 2, prefetch = 4, places = 1000, timeoutMs }: MemberOptions) {
    this.#crew = crew
    const { clock } = this
    const ports = { ...createSystemPorts(), clock }
    const drizzle = { execute: (statement: SQL) => this.#execute(statement) }
    const db: Db = Object.assign(Object.create(crew.open.db) as Db, { drizzle })
    const attach = (): Waker => this.#wakers[this.#wakers.push(createWaker({ ports })) - 1]!
    const shared = { prefetch, leaseMs, stopGraceMs }
    if (crew.kind === 'work') {
      const options = { ...shared, ports, attach, concurrency, timeoutMs, pollMs: null }
      const { queue } = crew
      this.stop = workQueue(
        db,
        queue,
        ({ id, attempt }, { signal }) => this.#run({ id, attempt, queue, signal }),
        options,
      ).stop
      return
    }
    const pusher = createPusher({
      ...{ db, ports, attach, sealer, sender: { send: this.#send, close: async () => {} } },
      createSigner: async () => ({ sign: () => 'signed' }),
      bounds: { memory: new Memory(2 ** 30), places: new Places({ clock, total: places, perHost: places }) },
      settings: { ...defaultPushSettings, ...shared, maxConcurrency: concurrency },
      onEnd: () => crew.isListening && void this.#look?.(),
    })
    this.stop = pusher.stop
    let timer: TimerHandle | undefined
    this.#look = async () => {
      const { nextDueInMs } = await pusher.look()
      if (timer !== undefined) clock.clearTimeout(timer)
      if (crew.isListening && nextDueInMs !== null)
        timer = clock.setTimeout(() => void this.#look?.(), nextDueInMs)
    }
  }

  wake(): void {
    for (const waker of this.#wakers) waker.wake()
    void this.#look?.()
  }

  readonly #send: Sender['send'] = ({ body, cancel }) =>
    new Promise<SendResult>((resolve) => {
      const answer = (status: number) => () =>
        resolve({ kind: 'answer', status, body: '', retryAfter: null, durationMs: 0 })
      cancel?.add(() => resolve({ kind: 'error', reason: 'aborted', message: '', durationMs: 0 }))
      this.#run(JSON.parse(String(body)) as Job).then(answer(200), answer(500))
    })

  #run(facts: Pick<Job, 'id' | 'queue' | 'attempt' | 'signal'>): Promise<void> {
    const { running, started, onStart } = this.#crew
    return new Promise((resolve, reject) => {
      if (this.isDead) return
      const job: Job = {
        ...facts,
        member: this,
        succeed: () => (running.delete(job), resolve()),
        fail: (error = new Error('failed')) => (running.delete(job), reject(error)),
      }
      running.add(job)
      started.push(job)
      onStart(job)
    })
  }

  async #execute(statement: SQL): Promise<unknown> {
    if (this.isDead) return new Promise(() => {})
    const answer = this.#answer(statement)
    this.statementCount++
    this.statements.add(answer)
    return answer.finally(() => this.statements.delete(answer))
  }

  async #answer(statement: SQL): Promise<unknown> {
    const result = (await this.#crew.open.db.drizzle.execute(statement)) as { rows: { o_lease?: string }[] }
    const lease = result.rows.find((row) => row.o_lease)?.o_lease
    if (lease === undefined) return this.onAnswer().then(() => result)
    this.leases.add(lease)
    await this.onLease()
    return result
  }
}

let crews = 0

/** Processes that work on a queue in a real database. The test drives their time, their wakes and their handlers. */
export class Crew {
  readonly open: OpenDb
  readonly kind: Kind
  readonly queue = `crew-${++crews}`
  readonly members = new Set<Member>()
  readonly running = new Set<Job>()
  readonly started: Job[] = []
  onStart: (job: Job) => void = () => {}
  /** Resolves with whether Postgres has sent a wake since the last call. */
  #wasNotified: (() => Promise<boolean>) | undefined

  private constructor(open: OpenDb, kind: Kind) {
    this.open = open
    this.kind = kind
  }

  /** Pauses all earlier queues, which a pusher would work on too. */
  static async create(open: OpenDb, kind: Kind): Promise<Crew> {
    const crew = new Crew(open, kind)
    await open.pool.query('update millrace.queues set paused = true')
    await configureQueue(
      open.db,
      crew.queue,
      kind === 'push' ? { target: { url: 'https://jobs.example.com/' } } : {},
      { rules: { sealer, policy: {} } },
    )
    return crew
  }

  async start(options: MemberOptions = {}): Promise<Member> {
    const member = new Member(this, options)
    this.members.add(member)
    await this.wake()
    return member
  }

  get isListening(): boolean {
    return this.#wasNotified !== undefined
  }

  /** From now on, Postgres decides about wakes, and a pusher sets its own timers. Returns how to end that. */
  async listen(): Promise<() => Promise<void>> {
    const session = await this.open.db.connectDirect()
    let count = 0
    session.onNotification(() => count++)
    await session.execute('listen "millrace.wake"')
    this.#wasNotified = async () => {
      // notifications come before the end of the next answer
      await session.execute('')
      const isNew = count > 0
      count = 0
      return isNew
    }
    return () => session.close()
  }

  /** Passes on the wakes that Postgres has sent, if the crew listens. Otherwise, it assumes that there was one. */
  async hear(): Promise<void> {
    if (this.#wasNotified === undefined) return this.wake()
    while (await this.#wasNotified()) await this.wake()
  }

  /** Does what a notification does. */
  wake(): Promise<void> {
    for (const member of this.members) member.wake()
    return this.pass(0)
  }

  /** Lets time pass, and waits for everything that this sets off. */
  async pass(ms: number): Promise<void> {
    await new Promise(setImmediate)
    for (let step = ms; ; step = 0) {
      for (const { clock, isDead } of this.members) if (!isDead) await clock.advance(step)
      const statements = [...this.members].flatMap((member) => [...member.statements])
      if (statements.length === 0) return
      await Promise.all(statements)
      await new Promise(setImmediate)
    }
  }

  /** An orderly stop, whose grace period ends. */
  async stop(member: Member): Promise<void> {
    const stopped = member.stop()
    await this.pass(0)
    for (const ms of [stopGraceMs, 1000]) {
      await member.clock.advance(ms)
      await this.pass(0)
    }
    await stopped
    this.#remove(member)
  }

  /** The process does nothing more, and its leases expire. */
  async kill(member: Member): Promise<void> {
    member.isDead = true
    await this.pass(0)
    this.#remove(member)
    await this.open.pool.query('update millrace.messages set due_at = now() where lease_token = any($1)', [
      [...member.leases],
    ])
  }

  #remove(member: Member): void {
    this.members.delete(member)
    for (const job of this.running) if (job.member === member) this.running.delete(job)
  }
}
