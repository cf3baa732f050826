// The process of one part, with a Postgres of its own. It sends its result to run.ts.
import { version } from '../src/base/api/version.ts'
import { openLab, type Lab } from './harness/lab.ts'
import { describeMachine, readVersions } from './harness/machine.ts'
import { measureCase } from './harness/measure.ts'
import { isAmong, type RunOptions } from './harness/options.ts'
import type { PartResult } from './harness/results.ts'
import { parts } from './parts/parts.ts'

async function runPart(name: string, lab: Lab, options: RunOptions): Promise<PartResult> {
  const part = await parts[name]!()
  const machine = describeMachine(lab.postgresVersion)
  const [startedAt, start] = [new Date().toISOString(), performance.now()]
  console.log(`\n${name}`)
  const open = await part.open(lab, options)
  const cases = []
  for (const one of open.cases.filter(({ id }) => isAmong(options.cases, id))) {
    const contestants = one.contestants.filter(({ name }) => isAmong(options.who, name))
    cases.push(await measureCase({ ...one, contestants }, options.rounds))
    await one.close?.()
  }
  await open.close()
  const seconds = Math.round((performance.now() - start) / 1000)
  console.log(`\n  ${name} took ${seconds} s.`)
  return {
    part: name,
    version,
    startedAt,
    seconds,
    rounds: options.rounds,
    machine,
    versions: await readVersions(cases.flatMap(({ contestants }) => contestants.map(({ name }) => name))),
    notes: open.notes ?? [],
    cases,
  }
}

const opening = openLab()
let isEnding = false

/** The server runs in a session of its own, and would outlive this. What breaks because it goes isn't worth an error. */
function end(error?: unknown): void {
  if (isEnding) return
  isEnding = true
  if (error !== undefined) console.error(error)
  setTimeout(() => process.exit(), 60_000)
  void opening.then((lab) => lab.close()).finally(() => process.exit())
}

for (const event of ['SIGTERM', 'disconnect']) process.on(event, () => end())
for (const event of ['uncaughtException', 'unhandledRejection']) process.on(event, end)
const options = JSON.parse(process.argv[3]!) as RunOptions
opening
  .then((lab) => runPart(process.argv[2]!, lab, options))
  .then((result) => process.send!(result, () => end()), end)
