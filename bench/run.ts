// Runs the bench: `npm run bench`, `npm run bench -- queues --rounds 7`. To profile a part, run it under a Node of
// your own: `node --cpu-prof bench/run.ts delivery --rounds 1`.
import { execFileSync } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import { changeLines } from './harness/last-release.ts'
import { isAmong, readOptions } from './harness/options.ts'
import { runInProcess } from './harness/part-process.ts'
import { readResults, saveResult, type PartResult } from './harness/results.ts'
import { parts } from './parts/parts.ts'
import { verdictLines } from './report/verdict-text.ts'
import { writeReport } from './report/write-report.ts'

const root = fileURLToPath(new URL('..', import.meta.url))
const names = Object.keys(parts)
const options = readOptions(process.argv.slice(2), names)
const start = performance.now()
const stopping = new AbortController()
for (const signal of ['SIGINT', 'SIGTERM']) process.on(signal, () => stopping.abort())
if (options.build)
  execFileSync(process.execPath, ['scripts/build.mjs', '--if-changed'], { cwd: root, stdio: 'inherit' })

const results: PartResult[] = []
const failures: string[] = []
for (const name of names.filter((name) => isAmong(options.parts, name))) {
  const outcome = await runInProcess(name, options, stopping.signal)
  if ('failure' in outcome) failures.push(`The part ${name} ${outcome.failure}.`)
  else {
    results.push(outcome)
    if (options.keep) await saveResult(outcome)
  }
}

for (const line of changeLines(results)) console.log(line)
if (options.quick) console.log('\nNo goal is judged by sizes as small as these, and nothing was kept.')
else {
  console.log(`\nGoals, by the median of ${options.rounds} rounds:`)
  for (const line of verdictLines(results)) console.log(line)
  if (!options.keep) console.log('Nothing was kept: that takes five rounds of all cases.')
}
if (options.keep) {
  await writeReport(await readResults()).catch((error: Error) =>
    failures.push(`The report isn't written. ${error.message}`),
  )
}
console.log(`Took ${Math.round((performance.now() - start) / 1000)} s.`)
for (const line of failures) console.error(line)
if (failures.length > 0) process.exitCode = 1
