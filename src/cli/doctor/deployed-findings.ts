import { attempt } from '../../admin/findings/checks.ts'
import { namingAdvice } from '../../admin/findings/installation-findings.ts'
import type { DeploymentReport, Diagnosis, Finding } from '../../base/api/diagnosis.ts'
import { parseUrl, pastedUrl } from '../../base/errors/parse-url.ts'
import { version as ownVersion } from '../../base/api/version.ts'
import { findServer } from '../connection.ts'
import type { Io } from '../io.ts'
import { counted } from '../../base/errors/text.ts'
import { usageError } from '../usage-error.ts'
import { explain, findApp, type DeployedApp } from './deployed-app.ts'
import { probe } from './probe-findings.ts'
import { serviceFindings } from './service-findings.ts'

/** A deployed app to check. */
export interface Target {
  url: string
  /** For a login in front of it. */
  headers: Record<string, string>
  /** How long the probe may take. */
  waitMs: number
}

/** Checks a deployed app over HTTP. No finding has the key, or the value of a header. @throws for a wrong address, or without a key */
export async function checkDeployed(
  io: Io,
  target: Target,
  report: (findings: Finding[]) => void,
): Promise<void> {
  const url = readAddress(target.url)
  // the address isn't from a file, so a key from one is only sent to this computer
  const { MILLRACE_URL: _file, ...sources } = io.sources
  const { key } = findServer({ ...io.env, MILLRACE_URL: url }, sources)
  if (key === null)
    throw usageError(
      "set MILLRACE_ROOT_KEY to the deployed app's key. A key in a .env file isn't sent to another computer",
    )
  const secrets = [key.value, ...Object.values(target.headers)].filter((secret) => secret.length >= 8)
  const tell = (findings: Finding[]): void =>
    report(
      findings.map((one) => ({
        ...one,
        text: secrets.reduce((text, secret) => text.replaceAll(secret, '…'), one.text),
      })),
    )

  async function check(): Promise<Finding[]> {
    const app = await findApp(io, url, key!.value, target.headers)
    const first = await diagnose(app)
    if (first === null) return serviceFindings(app)
    tell([appFinding(app, first), migrationFinding(first)])
    if (first.deployment === null) return []
    const { problem } = first.deployment
    if (problem !== null)
      return [{ level: 'fail', topic: 'environment', text: problem }, liveFinding(first.deployment, first)]
    tell(await attempt('probe', () => probe(io, app, first, target.waitMs)))
    // the probe may have been a new deploy's first wake
    const last = (await diagnose(app)) ?? first
    const deployment = last.deployment ?? first.deployment
    return [
      liveFinding(deployment, last),
      ...wakeFindings(last),
      ...connectionFindings(last),
      ...nameFindings(deployment, last),
      ...(last.findings ?? []),
    ]
  }
  tell(await attempt('app', check))
}

/** Never repeats the address, which may have a secret. */
function readAddress(text: string): string {
  const url = parseUrl(pastedUrl(text.includes('://') ? text : `https://${text}`))
  if (url === undefined || !['http:', 'https:'].includes(url.protocol))
    throw usageError("the address must be your app's, such as https://shop.example.com")
  if (url.username + url.password + url.search !== '')
    throw usageError('the address must have no user, password or query: pass credentials with --header')
  return `${url.origin}${url.pathname}`.replace(/(?<!\/)\/+$/, '')
}

/** Null: the server is no app from `defineApp`. */
async function diagnose(app: DeployedApp): Promise<Diagnosis | null> {
  const answer = await app.call('GET', '/v1/doctor')
  if (answer.status === 200 && typeof answer.body.wokenBy === 'string')
    return answer.body as unknown as Diagnosis
  if (answer.status === 404) return null
  throw new Error(`${app.url} ${explain(answer, app.url)}`)
}

function appFinding({ url }: DeployedApp, { version, platform, jobs }: Diagnosis): Finding {
  const text = `${url} runs Millrace ${version} on ${platform}, with ${counted(jobs, 'job')}`
  if (version === ownVersion) return { level: 'ok', topic: 'app', text }
  return { level: 'warn', topic: 'app', text: `${text}. This command is version ${ownVersion}` }
}

function migrationFinding({ migrations: { applied, missing, unknown } }: Diagnosis): Finding {
  const topic = 'migrations'
  if (unknown.length > 0)
    return {
      level: 'fail',
      topic,
      text: `the database is too new for the app (${unknown.join(', ')}): deploy a later version`,
    }
  if (missing.length === 0) return { level: 'ok', topic, text: `${applied} applied, none missing` }
  const text = `${missing.length} missing, from ${missing[0]} on. Run \`millrace migrate --deploy\` with the app's DATABASE_URL, in every build`
  return { level: 'fail', topic, text }
}

function liveFinding({ version, environment, isLive, live }: DeploymentReport, app: Diagnosis): Finding {
  const topic = 'deployment'
  const facts = [version, environment].filter((fact) => fact !== null)
  const own = `the one that answers${facts.length > 0 ? ` (${[...new Set(facts)].join(', ')})` : ''}`
  if (isLive) return { level: 'ok', topic, text: `${own} is live` }
  const others = live.map(
    (one) => `${one.version ?? `deployment ${one.id}`} (since ${one.appliedAt.slice(0, 19)}Z)`,
  )
  const takeover = isServer(app)
    ? 'A server takes over 10 to 20 minutes after that code has stopped. To switch at once, see `millrace deployments list`, and run `millrace deployments use ID`'
    : 'A deploy takes over with its first wake or cron run, and a rollback 30 s later'
  const text = `${own} is not live, so its declarations don't apply. Live: ${others.join(', ') || 'none yet'}. ${takeover}`
  return { level: 'warn', topic, text }
}

function isServer({ wokenBy }: Diagnosis): boolean {
  return wokenBy === 'workers' || wokenBy === 'another process'
}

/** The probe doesn't show this, because a process wakes its own workers without a notification. */
function wakeFindings({ wakes }: Diagnosis): Finding[] {
  if (wakes !== 'polling' && wakes !== 'degraded') return []
  const text = `${wakes}: the app gets no notifications, so work from other processes waits for its next poll. Behind a pooler, set DATABASE_URL_UNPOOLED to the direct address`
  return [{ level: 'warn', topic: 'wakes', text }]
}

/** The most that a drain opens, on Cloudflare and on Node. */
const connectionsPerDrain = 4

/** Nothing else says why a backlog spreads over fewer drains than it may. See drizzle/functions/jobs/find_work_for_drain.sql. */
function connectionFindings({ connections }: Diagnosis): Finding[] {
  if (connections === undefined) return []
  const { allowed, maxDrains } = connections
  // each has at least one, and needs room for the most that it opens
  const fitting = Math.max(1, Math.ceil(allowed / (1 + connectionsPerDrain)))
  if (maxDrains <= fitting) return []
  const text = `Postgres allows ${allowed}, so a backlog may get only ${fitting} of its ${maxDrains} drains, or fewer, to leave connections to your app. Behind a pooler, it gets all`
  return [{ level: 'note', topic: 'connections', text }]
}

/** A started app looks the same on a laptop as on a server. */
function nameFindings({ isNamed }: DeploymentReport, app: Diagnosis): Finding[] {
  if (isNamed || !isServer(app)) return []
  const text = `the database has no name, so \`npm start\` on a laptop with its address would run its jobs and replace its crons. ${namingAdvice}`
  return [{ level: 'note', topic: 'environment', text }]
}
