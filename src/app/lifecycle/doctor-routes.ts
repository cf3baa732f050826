import { sql } from 'drizzle-orm'
import type { Hono } from 'hono'
import { lossChecks, runChecks, serverChecks, tableChecks } from '../../admin/findings/checks.ts'
import { unnamed } from '../../admin/findings/installation-findings.ts'
import { sleepFindings } from '../../admin/findings/sleep-findings.ts'
import { probeDelayMs, type Diagnosis, type Finding } from '../../base/api/diagnosis.ts'
import { doctorRoutes } from '../../base/api/routes/doctor.ts'
import { version } from '../../base/api/version.ts'
import { migrationNames } from '../../postgres/db/migrate/migration-names.ts'
import { compareNames } from '../../postgres/db/migrate/plan.ts'
import { readApplied } from '../../postgres/db/migrate/read-state.ts'
import type { Db } from '../../postgres/db/port.ts'
import { runQuery } from '../../postgres/db/run.ts'
import { isOnCloudflare } from '../../runtime/edge/limits.ts'
import { hasObjects } from '../../runtime/edge/objects/namespace.ts'
import { runNow, wakeQueueOf, type Wake, type WakeQueue } from '../../runtime/edge/wake-queue.ts'
import { MillraceError } from '../../base/errors/millrace-error.ts'
import { allWork, dispatch, type Dispatcher } from '../../runtime/host/dispatcher.ts'
import { gateOf } from '../../server/http/admit.ts'
import { executionOf } from '../../server/http/execution-of.ts'
import { resource, type Handlers } from '../../server/http/resource.ts'
import { forgetProbe, readProbe, startProbe } from '../../work/jobs/probes.ts'
import { reportDeployment } from '../../work/jobs/report-deployment.ts'
import { connectionRoom } from './connection-room.ts'
import type { KeptDeployment } from './keep-deployment.ts'
import type { Opened } from './platform.ts'

/** Answers `millrace doctor <url>`. No request can answer a probe: only the queue's consumer or a worker does. */
export function addDoctorRoutes(
  api: Hono,
  opened: Opened,
  kept: KeptDeployment,
  dispatcher: Dispatcher,
): void {
  const { db, env, ports, settings } = opened
  const gate = gateOf(api, { db, ports, rootKey: settings.rootKey ?? '' })
  const handlers: Handlers<typeof doctorRoutes> = {
    async 'GET /v1/doctor'(c) {
      const [deployment, migrations] = [await kept.get(), await migrationsOf(db)]
      const fits = migrations.missing.length + migrations.unknown.length === 0
      return c.json({
        ...{ version, platform: platformOf(opened), wokenBy: wokenBy(opened, dispatcher), migrations },
        hasObjects: isOnCloudflare() ? hasObjects(env) : undefined,
        wakes: dispatcher.mode?.(),
        connections: wokenBy(opened, dispatcher) === 'queue' ? await connectionRoom(opened) : undefined,
        jobs: deployment.jobs.size,
        deployment: fits ? await reportDeployment(db, deployment) : null,
        // they can show an event's data, in the error of a format
        findings:
          fits && c.caller.grant.scopes.includes('read')
            ? await findingsOf(opened, wokenBy(opened, dispatcher))
            : [],
      } satisfies Diagnosis)
    },
    async 'POST /v1/doctor/probes'(c) {
      if (wokenBy(opened, dispatcher) === 'queue')
        return c.json({ id: await sendProbe(opened, wakeQueueOf(env)!) }, 201)
      const id = await startProbe(db, 'workers')
      void dispatch(dispatcher, allWork, (done) => executionOf(c.hono)?.waitUntil(done))
      return c.json({ id }, 201)
    },
    async 'GET /v1/doctor/probes/:id'(c) {
      const probe = await readProbe(db, c.req.param('id'))
      if (probe === undefined) throw new MillraceError('NOT_FOUND', 'there is no such probe')
      return c.json(probe)
    },
    async 'DELETE /v1/doctor/probes/:id'(c) {
      await forgetProbe(db, c.req.param('id'))
      return c.body(null, 204)
    },
  }
  resource(api, doctorRoutes, handlers, { db, ports, gate })
}

async function findingsOf(
  { db, ports, sealer, settings }: Opened,
  woken: Diagnosis['wokenBy'],
): Promise<Finding[]> {
  const findings = sleepFindings(settings, woken)
  const subject = { db, clock: ports.clock, sealer, settings, isDeployed: true }
  await runChecks([...serverChecks, ...lossChecks, ...tableChecks], subject, (found) =>
    findings.push(...found),
  )
  // for a server, the command asks for the name
  if (woken !== 'workers' && woken !== 'another process')
    findings.push(...(await unnamed(db, settings.databaseUrl)))
  return findings.filter(({ level }) => level !== 'ok')
}

/** The wake before it lets a deploy that is live, but has had none yet, take over. */
async function sendProbe({ db }: Opened, queue: WakeQueue): Promise<string> {
  const probe = await startProbe(db, 'queue')
  try {
    await queue.send(runNow)
    await queue.send({ probe } satisfies Wake, { delaySeconds: probeDelayMs / 1000 })
    return probe
  } catch (error) {
    await forgetProbe(db, probe)
    throw new MillraceError('SERVER_UNREACHABLE', 'the queue has refused a probe', { cause: error })
  }
}

function wokenBy({ env, settings }: Opened, dispatcher: Dispatcher): Diagnosis['wokenBy'] {
  if (dispatcher.isRemote === true) return 'another process'
  if (dispatcher.mode !== undefined) return 'workers'
  if (wakeQueueOf(env) !== undefined) return 'queue'
  return settings.doorbell.url === null ? 'cron' : 'forwarder'
}

function platformOf({ env }: Opened): Diagnosis['platform'] {
  if (isOnCloudflare()) return 'Cloudflare'
  if (env.VERCEL_REGION) return 'Vercel'
  return 'Netlify' in globalThis ? 'Netlify' : 'Deno' in globalThis ? 'Deno' : 'Node'
}

async function migrationsOf(db: Db): Promise<Diagnosis['migrations']> {
  const applied = await readApplied((text) => runQuery(db, sql.raw(text)), db.schema)
  const { missing, unknown } = compareNames(migrationNames, applied)
  return { applied: applied.length, missing, unknown }
}
