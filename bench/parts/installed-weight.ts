// P96 to P98: what an installed app weighs, beside the others.
//
// The programs are JavaScript, and declare no schema. Memory is the highest RSS, and CPU time covers all threads since
// the process began.
//
// In P98, a new worker runs a `callMany` with a `concurrency` of 1,000, and all its children, which return at once. The
// database is 20 ms away. Node sizes its heap by the memory that it may use, so its defaults on a large machine say
// little. P98 gives it the sizes that it takes in a small container, and the worker has to finish with an RSS below
// 256 MB. No kernel enforces the limit.
import { fork } from 'node:child_process'
import { once } from 'node:events'
import { setTimeout as delay } from 'node:timers/promises'
import type { Case, Contestant, Part, Sample } from '../harness/case.ts'
import { addDistance } from '../harness/distance.ts'
import { builds, bullMq, graphile, pgBoss, type Entrant } from '../harness/entrants.ts'
import { readMemory } from '../harness/forwarder-process.ts'
import type { Lab } from '../harness/lab.ts'
import { isAmong } from '../harness/options.ts'
import { installedSize, writeProgram } from '../harness/project.ts'
import { siteCase } from '../harness/site-case.ts'
import { closeSites, openSite, type Site } from '../harness/site.ts'

/** Memory is read from /proc, because `maxRSS` can be that of the parent before the fork. */
async function firstJob(site: Site): Promise<Sample> {
  const program = await site.run()
  await program.ask('start')
  await program.ask('load', { kind: 'send', count: 1 })
  const { cpuMs } = await program.ask('usage')
  const sample = { rss: (await readMemory(program.pid)).most, cpu: cpuMs }
  await program.stop()
  return sample
}

/** Returns after the bursts. The tools then rest, while other cases are measured. */
async function startResting(lab: Lab, entrants: readonly Entrant[], restSeconds: number): Promise<Case> {
  const contestants: Contestant[] = []
  const sites: Site[] = []
  for (const entrant of entrants) {
    const site = await openSite(lab, entrant, 'near')
    sites.push(site)
    const program = await site.run()
    await program.ask('start')
    await program.ask('load', { kind: 'send', seconds: 1 })
    const burst = (await site.sessions()).length
    const sample = delay(restSeconds * 1000).then(async () => ({
      rest: (await site.sessions()).length,
      burst,
    }))
    contestants.push({ name: entrant.name, settings: entrant.settings, measure: () => sample })
  }
  return {
    id: 'connections',
    title: `connections ${restSeconds} s after a burst, and right after it`,
    units: { rest: 'connections', burst: 'connections' },
    once: true,
    contestants,
    close: () => closeSites(sites),
  }
}

const smallContainer = ['--max-semi-space-size=1', '--max-old-space-size=256']

async function fanOut({ env }: Site, entrant: Entrant, count: number): Promise<Sample> {
  const program = await writeProgram(await entrant.project(), `import './fanning-app.ts'`)
  const url = new URL(env.DATABASE_URL!)
  const distance = await addDistance(Number(url.port), 20)
  url.port = String(distance.port)
  const worker = fork(program, { env: { ...env, DATABASE_URL: url.href }, execArgv: smallContainer })
  const ended = once(worker, 'exit')
  if (await Promise.race([once(worker, 'message').then(() => false), ended.then(() => true)]))
    throw new Error('the worker has not started')
  const start = performance.now()
  worker.send(count)
  const [answer] = await Promise.race([once(worker, 'message'), ended.then(() => [])])
  if (answer === undefined) throw new Error('the worker has not finished within its memory')
  const sample = { rss: (await readMemory(worker.pid!)).most, time: (performance.now() - start) / 1000 }
  worker.disconnect()
  await ended
  distance.close()
  if (!answer.isRight) throw new Error('the results differ from the inputs')
  return sample
}

export const installedWeight: Part = {
  async open(lab, options) {
    const entrants = [...builds(options), pgBoss, graphile, bullMq]
    const inputs = options.quick ? 10_000 : 100_000
    const started = {
      id: 'first-job',
      title: 'a started app, until its first job has run',
      units: { rss: 'MB at the peak', cpu: 'CPU ms' },
    }
    const fanning = {
      id: 'small-container',
      title: `a worker in a \`callMany\` of ${inputs.toLocaleString('en')}, with the heap of a small container`,
      units: { rss: 'MB at the peak', time: 's' },
      once: true,
    }
    const size: Case = {
      id: 'size',
      title: 'installed in an empty project',
      units: { packages: 'packages', disk: 'MB', own: 'MB without dependencies' },
      once: true,
      contestants: entrants.map(({ name, project }) => ({
        name,
        measure: async () => installedSize(await project()),
      })),
    }
    const resters = entrants.filter(
      ({ name }) => isAmong(options.cases, 'connections') && isAmong(options.who, name),
    )
    const resting = await startResting(lab, resters, options.quick ? 12 : 60)
    return {
      cases: [
        siteCase(lab, 'near', started, entrants, async (site) => () => firstJob(site)),
        size,
        siteCase(lab, 'near', fanning, builds(options), async (site, one) => () => fanOut(site, one, inputs)),
        resting,
      ],
      close: async () => {},
    }
  },
}
