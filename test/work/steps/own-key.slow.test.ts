// A called run that is behind a run which waits for it in an ordered key, in driven time.
import { expect } from 'vitest'
import type { App, Job, JobOptions, JobRun } from '../../../src/app/entries/node-app.ts'
import { usePlatform } from '../../runtime/edge/support/use-platform.ts'
import { startEventApp, ways } from '../jobs/support/event-app.ts'
import { describeInTurns } from '../../support/taking-turns.ts'

const start = usePlatform()
const own = { key: 'acme' }
const minute = 60_000

interface Jobs {
  sync: Job<string, unknown>
  /** Calls `sync` with the key that it gets as its data. */
  relay: Job<string, unknown>
}

type First = (step: JobRun['step'], jobs: Jobs) => Promise<unknown>

function declare(app: App, first: First, options: JobOptions): void {
  const jobs: Jobs = {
    sync: app.job<string, unknown>('sync', options, ({ data, step }) =>
      data === 'first' ? first(step, jobs) : data,
    ),
    relay: app.job<string, unknown>('relay', {}, ({ data, step }) =>
      step.call('back', jobs.sync, 'called', { key: data }),
    ),
  }
}

const stuck: Record<string, First> = {
  itself: (step, { sync }) => step.call('again', sync, 'called', own),
  'itself through another job': (step, { relay }) => step.call('relay', relay, 'acme'),
  'itself through a fan-out': (step, { relay }) => step.callMany('all', relay, ['other', 'acme']),
  'itself late in a fan-out': (step, { sync }) =>
    step.callMany('all', sync, ['a', 'b', 'acme'], { key: (key) => key, concurrency: 1 }),
  'itself beside a sleep': (step, { relay }) =>
    Promise.all([step.call('relay', relay, 'acme'), step.sleep('nap', minute)]),
  'itself twice': (step, { relay }) => Promise.all(['a', 'b'].map((name) => step.call(name, relay, 'acme'))),
  'itself beside another call': (step, { sync, relay }) =>
    Promise.all([step.call('relay', relay, 'acme'), step.call('other', sync, 'other', { delayMs: minute })]),
  async 'itself after a sleep has lost a race'(step, { sync }) {
    await Promise.race([step.sleep('late', minute), step.sleep('nap', 1_000)])
    return step.call('again', sync, 'called', own)
  },
  async 'itself after a race'(step, { sync }) {
    await Promise.race([step.waitFor('never'), step.sleep('nap', 1_000)])
    return step.call('again', sync, 'called', own)
  },
}

const harmless: [string, First, JobOptions?][] = [
  ['with another key', (step, { relay }) => step.call('relay', relay, 'other')],
  ['with a key that has no order', stuck['itself']!, { keyOrder: false }],
  ['with a key that has two places', stuck['itself']!, { keyConcurrency: 2 }],
  [
    'and gives up waiting',
    (step, { sync }) => Promise.race([step.call('again', sync, 'called', own), step.sleep('nap', minute)]),
  ],
  [
    'and gives up at a time that it has set before',
    async (step, { sync }) => {
      const deadline = step.sleep('deadline', minute)
      await Promise.race([step.run('before', () => 1), deadline])
      await Promise.race([step.call('again', sync, 'called', own), deadline])
    },
  ],
  [
    'and takes the answer of another call',
    (step, { sync, relay }) =>
      Promise.race([
        step.call('again', sync, 'called', own),
        step.call('relay', relay, 'acme'),
        step.call('other', sync, 'other', { delayMs: minute }),
      ]),
  ],
  [
    'and goes on to another call',
    async (step, { sync, relay }) => {
      await Promise.race([step.call('relay', relay, 'acme'), step.sleep('nap', 5_000)])
      await step.call('other', sync, 'other', { delayMs: minute })
    },
  ],
]

describeInTurns(ways, 'in %s', ([, way], it) => {
  /** Returns the runs of `sync` with the key, once a second run of that key has had its time. */
  async function runsAfter(first: First, options: JobOptions = {}) {
    const { platform, runs } = await startEventApp(start, way, (app) => declare(app, first, options))
    await platform.store.queue('sync').sendMany(['first', 'next'].map((data) => ({ data, ...own })))
    await platform.advance(minute + 10_000)
    return (await runs()).filter(({ key }) => key === own.key)
  }

  it.each(Object.entries(stuck))(
    'J12: a run that calls %s with its key fails, and frees the key',
    async (_, first) => {
      const runs = await runsAfter(first)
      const error = expect.stringContaining(`behind run ${runs[0]!.id}, which waits for it`)
      expect(runs.slice(0, 3)).toMatchObject([
        { state: 'failed', error },
        { state: 'succeeded' },
        { state: 'cancelled', error },
      ])
    },
  )

  it('R6 J12: a run whose fan-out has yet to reach its key is replayed ever more rarely', async () => {
    let replays = 0
    await runsAfter((step, { sync }) => {
      replays++
      return step.callMany('all', sync, ['a', 'acme'], {
        key: (key) => key,
        concurrency: 1,
        delayMs: 60 * minute,
      })
    })
    expect(replays).toBeLessThan(7)
  })

  it.each(harmless)('J12: a run succeeds if it calls its job %s', async (_, first, options = {}) => {
    expect(new Set((await runsAfter(first, options)).map(({ state }) => state))).toEqual(
      new Set(['succeeded']),
    )
  })
})

/** What a run does with the key of the next one in its ring. */
type Turn = (step: JobRun['step'], jobs: Jobs, key: string) => Promise<unknown>

const direct: Turn = (step, { sync }, key) => step.call('next', sync, 'called', { key })
const lateInFanOut: Turn = (step, { sync }, key) =>
  step.callMany('all', sync, [`before ${key}`, key], {
    key: (input) => input,
    concurrency: 1,
    delayMs: 8_000,
  })

const cycles: Record<string, Turn[]> = {
  directly: [direct, direct],
  'in a ring of three': [direct, direct, direct],
  'through another job': [(step, { relay }, key) => step.call('relay', relay, key), direct],
  'through a fan-out': [direct, (step, { relay }, key) => step.callMany('all', relay, ['other', key])],
  'late in the first fan-out': [lateInFanOut, direct],
  'late in the last fan-out': [direct, lateInFanOut],
  'beside its own key': [
    direct,
    (step, jobs, key) =>
      Promise.race([direct(step, jobs, key), step.call('own', jobs.sync, 'called', { key: 'key 1' })]),
  ],
}

const noCycles: [string, Turn[], JobOptions?][] = [
  ['one calls nothing', [direct, direct, (step) => step.sleep('long', 30_000)]],
  [
    'one gives up waiting',
    [(step, jobs, key) => Promise.race([direct(step, jobs, key), step.sleep('late', 30_000)]), direct],
  ],
  [
    'one takes the answer of another call',
    [
      (step, jobs, key) =>
        Promise.race([direct(step, jobs, key), step.call('other', jobs.sync, 'other', { delayMs: 30_000 })]),
      direct,
    ],
  ],
  ['keys have no order', [direct, direct], { keyOrder: false }],
]

/** A run's data is its place in the ring. The runs take their turns in that order. */
function declareRing(app: App, turns: Turn[], options: JobOptions): void {
  const jobs: Jobs = {
    sync: app.job<string, unknown>('sync', options, async ({ data, step }) => {
      const place = Number(data)
      if (Number.isNaN(place)) return data
      await step.sleep('pause', 2_000 * (place + 1))
      return turns[place]!(step, jobs, `key ${(place + 1) % turns.length}`)
    }),
    relay: app.job<string, unknown>('relay', {}, ({ data, step }) =>
      step.call('back', jobs.sync, 'called', { key: data }),
    ),
  }
}

describeInTurns(ways, 'with several keys, in %s', ([, way], it) => {
  async function runsAfter(turns: Turn[], options: JobOptions = {}) {
    const { platform, runs } = await startEventApp(start, way, (app) => declareRing(app, turns, options))
    await platform.store.queue('sync').sendMany(turns.map((_, at) => ({ data: `${at}`, key: `key ${at}` })))
    await platform.advance(minute)
    return runs()
  }

  it.each(Object.entries(cycles))(
    "J12: of runs that call each other's keys %s, one fails",
    async (_, turns) => {
      const runs = await runsAfter(turns)
      expect(runs.filter(({ state }) => state === null)).toEqual([])
      expect(runs.filter(({ state }) => state === 'failed')).toMatchObject([
        { error: expect.stringContaining('which waits for it') },
      ])
    },
  )

  it('J12: the call that closes the cycle fails', async () => {
    const [first, last] = await runsAfter([direct, direct])
    expect([first, last]).toMatchObject([
      { state: 'succeeded' },
      { state: 'failed', error: expect.stringContaining(`behind run ${first!.id},`) },
    ])
  })

  it.each(noCycles)('J12: runs in a ring succeed if %s', async (_, turns, options = {}) => {
    expect(new Set((await runsAfter(turns, options)).map(({ state }) => state))).toEqual(
      new Set(['succeeded']),
    )
  })
})
