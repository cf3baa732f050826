// `npm run chaos`: kills everything at random under load, and checks what was promised.
// `npm run chaos -- --help` tells the options.
import { writeFileSync } from 'node:fs'
import { parseArgs } from 'node:util'
import { withCron, withObjects, withQueue } from '../../runtime/edge/support/ways.ts'
import { checkOut, lastFormat } from '../../upgrade/old-databases/support/releases.ts'
import { anySeed } from '../../support/random.ts'
import { chaos, serverlessChaos, workerdChaos } from './chaos.ts'
import { summaryOf } from './summary.ts'
import { withKey } from '../../support/encryption.ts'

// as in vitest.config.ts
Object.assign(process.env, withKey)

const usage = `Usage: npm run chaos -- [--seconds N [--workerd | --last-release] | --serverless queue|objects|cron [--kills N]] [--rounds N] [--seed TEXT] [--history FILE]
  --seconds N  how long things are killed, 60 by default; what is left is then delivered, which takes a while
  --workerd  an app with Durable Objects in workerd, in real time, instead of processes
  --last-release  one API process and one forwarder are those of the last release
  --serverless queue|objects|cron  without a forwarder: drains with a platform queue, in imitated Durable Objects, or with only waitUntil and a cron
  --kills N  how many of their invocations are killed, 1000 by default
  --rounds N  how many short rounds follow, 100 by default; each ends in silence, in which no work may stay due
  --seed TEXT  decides what is killed when, and how receivers and workers behave; drawn and printed by default
  --history FILE  writes down all that was seen, as JSON`

const { values } = parseArgs({
  options: {
    seconds: { type: 'string', default: '60' },
    workerd: { type: 'boolean', default: false },
    'last-release': { type: 'boolean', default: false },
    serverless: { type: 'string' },
    kills: { type: 'string', default: '1000' },
    rounds: { type: 'string', default: '100' },
    seed: { type: 'string', default: anySeed() },
    history: { type: 'string' },
    help: { type: 'boolean', short: 'h', default: false },
  },
})

if (values.help) console.log(usage)
else {
  const { seed, seconds, serverless, kills } = values
  const rounds = Number(values.rounds)
  const way = { queue: withQueue, objects: withObjects, cron: withCron }[serverless ?? '']
  if (serverless !== undefined && way === undefined)
    throw new Error('--serverless must be queue, objects or cron')
  if (values['last-release'] && (way !== undefined || values.workerd))
    throw new Error('--last-release needs processes: leave out --serverless and --workerd')
  const release = values['last-release'] ? checkOut(lastFormat) : undefined
  console.log(`Killing ${way ? `${kills} invocations` : `for ${seconds} s`}, seed ${seed} …`)
  const report = await (
    way
      ? serverlessChaos({ seed, rounds, way, kills: Number(kills) })
      : (values.workerd ? workerdChaos : chaos)(
          { seed, rounds, durationMs: Number(seconds) * 1000 },
          release?.script,
        )
  ).finally(release?.remove)
  console.log(summaryOf(report))
  if (values.history !== undefined) writeFileSync(values.history, JSON.stringify(report.history))
  process.exitCode = report.violations.length === 0 ? 0 : 1
}
