import { schemaFindings, streamsLeftOut } from '../../admin/findings/schema-findings.ts'
import { slowdownFindings } from '../../admin/findings/slowdown-findings.ts'
import {
  formatFindings,
  readerFindings,
  snapshotFindings,
  stallFindings,
  stuckFindings,
} from '../../admin/findings/state-findings.ts'
import type { Finding } from '../../base/api/diagnosis.ts'
import type { CheckedType } from '../../base/api/event-type.ts'
import type { Health } from '../../base/api/health.ts'
import type { Overview } from '../../base/api/overview.ts'
import type { ListedWorker } from '../../base/api/worker.ts'
import { explain, type DeployedApp } from './deployed-app.ts'

const notChecked =
  'the database and the encryption key were not checked. For that, set MILLRACE_URL, DATABASE_URL and MILLRACE_ENCRYPTION_KEY, and run `millrace doctor` without arguments'

/** Checks `millrace serve` or the repository's Worker, through the routes that every server has. */
export async function serviceFindings(app: DeployedApp): Promise<Finding[]> {
  const topic = 'server'
  const health = await read<Health>(app, '/readyz', 'ready')
  if (!health.ready) return [{ level: 'fail', topic, text: `${app.url} is not ready: ${problemOf(health)}` }]
  const { workers } = await read<{ workers: ListedWorker[] }>(app, '/v1/workers', 'workers')
  const overview = await read<Overview>(app, '/v1/overview', 'stalled')
  return [
    { level: 'ok', topic, text: `${app.url} is ready, and accepts the key` },
    ...forwarderFindings(workers),
    ...(overview.warning ? [{ level: 'warn' as const, topic: 'targets', text: overview.warning }] : []),
    ...stallFindings(overview.stalled),
    ...slowdownFindings(overview.troubled),
    ...formatFindings(overview.formats),
    ...stuckFindings(overview.stuck),
    ...readerFindings(overview.readerProblems),
    ...snapshotFindings(overview.oldSnapshot),
    ...(await checkSchemas(app)),
    { level: 'note', topic: 'database', text: notChecked },
  ]
}

/** Asks about the first page of streams. */
async function checkSchemas(app: DeployedApp): Promise<Finding[]> {
  const { body } = await app.call('GET', '/v1/streams')
  const { streams = [], next } = body as { streams?: { name: string }[]; next?: string | null }
  let isComplete = next === null
  const findings = await schemaFindings(streams, async (name) => {
    const answer = await app.call('GET', `/v1/streams/${encodeURIComponent(name)}/type-check`)
    isComplete &&= answer.status === 200
    return (answer.body as { types?: CheckedType[] }).types ?? []
  })
  return isComplete || findings.includes(streamsLeftOut) ? findings : [...findings, streamsLeftOut]
}

/** @throws if the response lacks the field */
async function read<Body>(app: DeployedApp, path: string, field: keyof Body): Promise<Body> {
  const answer = await app.call('GET', path)
  if (field in answer.body) return answer.body as Body
  const problem = [200, 404].includes(answer.status)
    ? 'does not reach Millrace, or reaches another version. Pass that path on, or deploy this version. It is also hidden from the keys of tenants'
    : explain(answer, app.url)
  throw new Error(`${app.url}${path} ${problem}`)
}

function problemOf({ database, migrations, delivery, setting }: Health): string {
  if (migrations === 'pending')
    return "the tables don't fit its version. Run that version's `millrace migrate` with its DATABASE_URL"
  if (delivery !== undefined)
    return 'the database belongs to another environment. Check its MILLRACE_ENVIRONMENT and DATABASE_URL'
  if (setting !== undefined) return `Millrace can't work with Postgres's value of ${setting}`
  return `it can't use the database (${database}). Check its DATABASE_URL and its log`
}

function forwarderFindings(workers: ListedWorker[]): Finding[] {
  const topic = 'forwarder'
  const processes = workers.filter(({ kind }) => kind !== 'drain')
  if (processes.length === 0) {
    const text = 'none runs. A Worker delivers by itself, but `millrace serve` needs one, or --deliver'
    return [{ level: workers.length === 0 ? 'warn' : 'note', topic, text }]
  }
  return processes.map(({ name, state }) => {
    if (state !== 'polling') return { level: 'ok', topic, text: `${name} is ${state}` }
    const text = `${name} is polling, so an event waits for the next poll unless its doorbell rings. Behind a pooler, set DATABASE_URL_UNPOOLED to the direct address`
    return { level: 'warn', topic, text }
  })
}
