// P92 and P93: jobs as users write them, with each tool installed in a project of its own.
//
// Each tool first finishes 20,000 jobs that aren't timed, or 500 if the database is far.
// Callers send for a second, or two if the database is far, and the clock runs until the last handler has. pg-boss is
// then told to poll at once, so that its pause doesn't count. Each tool keeps its process and its database through the
// rounds of a case. The time to start is measured with one job at a time, and a pause of 40 ms after each. The far
// cases are measured once. Jobs with keys have one of 100 tenants and a dedupe key of their own. Those of
// pg-boss have a `singletonKey`, in a queue with the default policy, which doesn't enforce it.
import type { Write } from '../apps/serve.ts'
import type { Case, Part, Sample } from '../harness/case.ts'
import {
  builds,
  bullMq,
  graphile,
  graphileBatching,
  pgBoss,
  pgBossNotify,
  type Entrant,
} from '../harness/entrants.ts'
import type { Lab } from '../harness/lab.ts'
import type { RunOptions } from '../harness/options.ts'
import { cpuUnits, measureLoad, siteCase, warmUpCount } from '../harness/site-case.ts'
import type { Place } from '../harness/site.ts'
import { percentile } from '../harness/stats.ts'

const withoutTrips = ({ rate, node, postgres }: Sample): Sample => ({
  rate: rate!,
  node: node!,
  postgres: postgres!,
  perCpu: 1000 / (node! + postgres!),
})

const perCpu = 'per CPU second of Node and Postgres'

const finished = {
  jobs: {
    title: 'jobs sent one by one, and finished',
    write: { kind: 'send' },
    peers: [pgBoss, graphile, graphileBatching, bullMq],
  },
  'jobs-tx': {
    title: 'jobs, each in a business transaction, sent and finished',
    write: { kind: 'send', client: 'pg' },
    peers: [pgBoss, graphile, graphileBatching],
  },
  'jobs-keyed': {
    title: 'jobs with a tenant and a dedupe key, each in a business transaction, sent and finished',
    write: { kind: 'sendKeyed', client: 'pg' },
    peers: [pgBoss],
  },
} satisfies Record<string, { title: string; write: Write; peers: Entrant[] }>

function finishedCase(lab: Lab, options: RunOptions, place: Place, id: keyof typeof finished): Case {
  const { title, write, peers } = finished[id]
  return siteCase(
    lab,
    place,
    { id, title, units: { rate: 'jobs/s', ...cpuUnits, perCpu } },
    [...builds(options), ...peers],
    async (site) => {
      const program = await site.run()
      await program.ask('start')
      await program.ask('load', { ...write, count: warmUpCount(place, options) })
      const seconds = place === 'near' && !options.quick ? 1 : 2
      return async () => withoutTrips(await measureLoad(site, program, { ...write, seconds }))
    },
  )
}

/** The others have no events, so they send two jobs, of which one makes the request. */
function eventCase(lab: Lab, options: RunOptions): Case {
  const about = {
    id: 'event',
    title: 'a publish in a business transaction, until its job and its webhook are done',
    units: { rate: 'events/s', ...cpuUnits, perCpu },
  }
  return siteCase(lab, 'near', about, [...builds(options), pgBoss, graphileBatching], async (site) => {
    const program = await site.run({ webhookUrl: lab.receiver.url })
    await program.ask('start')
    async function publish(count: number): Promise<Sample> {
      const { done } = await lab.receiver.expect(count)
      return withoutTrips(await measureLoad(site, program, { kind: 'publish', client: 'pg', count }, done))
    }
    await publish(warmUpCount('near', options))
    return () => publish(600)
  })
}

/** The sender and the worker are two processes, so the news has to pass through Postgres. */
function startCase(lab: Lab, options: RunOptions, place: Place): Case {
  const about = { id: 'start', title: 'from commit to start', units: { p50: 'ms', p95: 'ms' }, once: true }
  const entrants = [...builds(options), pgBoss, pgBossNotify, graphile, bullMq]
  return siteCase(lab, place, about, entrants, async (site, entrant) => {
    const [sender, worker] = await Promise.all([site.run(), site.run()])
    await worker.ask('start')
    const write: Write = { kind: 'send', client: entrant === bullMq ? undefined : 'pg' }
    async function delays(count: number): Promise<number[]> {
      await worker.ask('recordStarts')
      const commits = new Map(await sender.ask('trickle', { ...write, count, pauseMs: 40 }))
      return (await worker.ask('starts', count)).map(([n, at]) => at - commits.get(n)!)
    }
    await delays(3)
    return async () => {
      const all = await delays(place === 'near' ? 40 : 20)
      return { p50: percentile(all, 0.5), p95: percentile(all, 0.95) }
    }
  })
}

export const installedJobs: Part = {
  open: async (lab, options) => ({
    cases: (['near', 'far'] as const).flatMap((place) => [
      finishedCase(lab, options, place, 'jobs'),
      finishedCase(lab, options, place, 'jobs-tx'),
      ...(place === 'near' ? [finishedCase(lab, options, place, 'jobs-keyed'), eventCase(lab, options)] : []),
      startCase(lab, options, place),
    ]),
    close: async () => {},
  }),
}
