// `node bench/report.ts` writes the tables again from the results that are kept.
// `node bench/report.ts PART …` prints every figure and goal of those parts instead.
import { readResults } from './harness/results.ts'
import { figureLines } from './report/figure-lines.ts'
import { writeReport } from './report/write-report.ts'

const names = process.argv.slice(2)
const results = await readResults()
if (names.length === 0) await writeReport(results)
for (const result of results) if (names.includes(result.part)) console.log(figureLines(result).join('\n'))
