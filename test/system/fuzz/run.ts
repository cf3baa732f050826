// `npm run fuzz`: sends requests of every kind to a server of its own, and tests the parsers at length.
// `npm run fuzz -- --help` tells the options.
import { spawnSync } from 'node:child_process'
import { createHash } from 'node:crypto'
import { parseArgs } from 'node:util'
import { migrateDatabase } from '../../support/migrated.ts'
import { anySeed } from '../../support/random.ts'
import { startThrowawayPostgres } from '../../support/throwaway-postgres.ts'
import { curlOf } from './fault-book.ts'
import { fuzz, type FuzzReport } from './fuzz.ts'
import { withKey } from '../../support/encryption.ts'

// as in vitest.config.ts
Object.assign(process.env, withKey)

const usage = `Usage: npm run fuzz -- [--requests N] [--parsers N] [--seed TEXT] [--session N]
  --requests N  how many, 20000 by default
  --parsers N   how many times the usual cases the parsers' property tests get, 100 by default
  --seed TEXT   the same seed makes the same requests; drawn and printed by default
  --session N   only this one, with every request and its answer: to see a fault again`

const { values } = parseArgs({
  options: {
    requests: { type: 'string', default: '20000' },
    parsers: { type: 'string', default: '100' },
    seed: { type: 'string', default: anySeed() },
    session: { type: 'string' },
    help: { type: 'boolean', short: 'h', default: false },
  },
})

async function run(): Promise<FuzzReport> {
  const postgres = await startThrowawayPostgres()
  try {
    await migrateDatabase(postgres.url)
    const { seed, session } = values
    return await fuzz({
      databaseUrl: postgres.url,
      seed,
      requests: Number(values.requests),
      ...(session !== undefined && {
        session: Number(session),
        onAnswer: (request, answer) =>
          console.log(`${curlOf('$URL', request)}\n  → ${JSON.stringify(answer)}`),
      }),
    })
  } finally {
    await postgres.close()
  }
}

function print(report: FuzzReport): void {
  const { seed, requests, seconds, faults, heapGrowthBytes } = report
  for (const { what, times, session, curl } of faults) {
    console.log(`\n✗ ${what}${times > 1 ? ` (${times} times)` : ''}`)
    if (curl !== undefined)
      console.log(`  ${curl}\n  with what led to it: npm run fuzz -- --seed ${seed} --session ${session}`)
  }
  const growth = `the heap grew by ${(heapGrowthBytes / 1_048_576).toFixed(1)} MB`
  console.log(`\nseed ${seed}: ${requests} requests in ${seconds} s, ${faults.length} faults, ${growth}`)
}

function parsersPass(): boolean {
  if (values.parsers === '0' || values.session !== undefined) return true
  const seed = createHash('sha256').update(values.seed).digest('hex').slice(0, 8)
  const env = { ...process.env, MILLRACE_TEST_TIMES: values.parsers, MILLRACE_TEST_SEED: seed }
  const args = [
    'node_modules/vitest/vitest.mjs',
    'run',
    '--mode=slow',
    '--testTimeout=0',
    'test/base/parsers',
  ]
  return spawnSync(process.execPath, args, { env, stdio: 'inherit' }).status === 0
}

if (values.help) console.log(usage)
else {
  console.log(`Sending ${values.requests} requests, seed ${values.seed} …`)
  const report = await run()
  print(report)
  if (report.neverWentWell.length > 0) console.log(`never went well: ${report.neverWentWell.join(', ')}`)
  process.exitCode = parsersPass() && report.faults.length === 0 ? 0 : 1
}
