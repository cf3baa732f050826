// The manifests of deploy/kubernetes on a real API server, and the processes that they start.
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { buildSync } from 'esbuild'
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest'
import { query } from '../../postgres/failover/replicated-postgres.ts'
import { createScaledDatabase } from '../kubernetes/support/scaler.ts'
import { root, runProgram } from '../package/support/programs.ts'
import { createTestDatabase } from '../../support/database.ts'
import { passInDatabase } from '../../support/pass-in-database.ts'
import { freshProject } from './support/fresh-project.ts'
import { startApiServer, type ApiServer } from './support/kubernetes/api-server.ts'
import { runPod, type Pod, type PodSpec } from './support/kubernetes/pod.ts'
import { withKey } from '../../support/encryption.ts'

interface Resource {
  apiVersion: string
  kind: string
  metadata: { name: string }
  spec: { template?: { metadata: object; spec: PodSpec } }
}

const folder = join(root, 'deploy/kubernetes')
const rootKey = 'f3a9c1e7b5d2084661ce'
let server: ApiServer | undefined
let kubectl: ApiServer['kubectl']
let image: string
let resources: Resource[]

/** KEDA's own definitions are in no package, so these take any fields. */
function definitionOf(kind: string): object {
  const plural = `${kind.toLowerCase()}s`
  const schema = { openAPIV3Schema: { type: 'object', 'x-kubernetes-preserve-unknown-fields': true } }
  const versions = [{ name: 'v1alpha1', served: true, storage: true, schema }]
  return {
    apiVersion: 'apiextensions.k8s.io/v1',
    kind: 'CustomResourceDefinition',
    metadata: { name: `${plural}.keda.sh` },
    spec: { group: 'keda.sh', scope: 'Namespaced', names: { kind, plural }, versions },
  }
}

beforeAll(async () => {
  image = await freshProject('kubernetes')
  const entryPoints = ['web', 'worker'].map((name) => join(root, `examples/kubernetes/${name}.ts`))
  const outdir = join(image, 'dist')
  buildSync({ entryPoints, outdir, bundle: true, format: 'esm', packages: 'external', tsconfigRaw: {} })
  server = await startApiServer()
  kubectl = server.kubectl
  await kubectl(['create', 'namespace', 'shop'])
  await kubectl(['label', 'namespace', 'shop', 'pod-security.kubernetes.io/enforce=restricted'])
  for (const kind of ['ScaledObject', 'TriggerAuthentication'])
    await kubectl(['create', '-f', '-'], definitionOf(kind))
  await kubectl(['wait', 'crd', '--all', '--for=condition=established', '--timeout=5m'])
  const list = await kubectl(['apply', '-k', folder, '--dry-run=server', '-o', 'json'])
  resources = (JSON.parse(list) as { items: Resource[] }).items
})
afterAll(() => server?.stop())

describe('the manifests', () => {
  it('apply with strict validation, the migration first', async () => {
    const apply = ['apply', '-k', folder, '--validate=strict', '-o', 'name']
    expect(await kubectl([...apply, '-l', 'app=migrate'])).toBe('job.batch/migrate\n')
    expect((await kubectl(apply)).trim().split('\n').toSorted()).toEqual([
      'deployment.apps/web',
      'deployment.apps/worker-mail',
      'deployment.apps/worker-video',
      'job.batch/migrate',
      'scaledobject.keda.sh/worker-mail',
      'scaledobject.keda.sh/worker-video',
      'service/web',
      'triggerauthentication.keda.sh/scaler',
    ])
  })

  it('have pods that the restricted level admits', async () => {
    const create = (name: string, spec: object): Promise<string> =>
      kubectl(['create', '-f', '-'], { apiVersion: 'v1', kind: 'Pod', metadata: { name }, spec })
    for (const name of ['migrate', 'web', 'worker-mail', 'worker-video']) {
      await create(name, podOf(name))
      await expect(create('lax', { ...podOf(name), securityContext: {} })).rejects.toThrow('PodSecurity')
    }
  })

  it("only have fields of the types that are generated from KEDA's definitions", async () => {
    const lines = resources
      .filter(({ apiVersion }) => apiVersion.startsWith('keda.sh/'))
      .map(({ kind, spec }) => `void (${JSON.stringify(spec)} satisfies keda.I${kind}['spec'])`)
    expect(lines).toHaveLength(3)
    const imports = `import type * as keda from '@kubernetes-models/keda/keda.sh/v1alpha1'`
    writeFileSync(join(image, 'keda.ts'), [imports, ...lines].join('\n'))
    const tsc = [
      join(root, 'node_modules/.bin/tsc'),
      '--ignoreConfig',
      '--noEmit',
      '--strict',
      '--skipLibCheck',
    ]
    const checking = runProgram(image, [...tsc, '--module', 'nodenext', 'keda.ts'])
    expect(await checking.catch((error: Error & { stdout: string }) => error.message + error.stdout)).toBe('')
  })
})

function podOf(name: string): PodSpec {
  return resources.find(({ metadata, spec }) => metadata.name === name && spec.template)!.spec.template!.spec
}

function run(name: string, databaseUrl: string): Promise<Pod> {
  const keys = { MILLRACE_ROOT_KEY: rootKey, ...withKey }
  const app = { DATABASE_URL: databaseUrl, MILLRACE_ENVIRONMENT: 'production', ...keys }
  return runPod(podOf(name), image, { app })
}

async function start(name: string, databaseUrl: string): Promise<Pod> {
  const pod = await run(name, databaseUrl)
  await expect.poll(() => pod.probe('startupProbe')).toBe(200)
  expect([await pod.probe('livenessProbe'), await pod.probe('readinessProbe')]).toEqual([200, 200])
  return pod
}

/** A web pod on a migrated database. */
async function deploy() {
  const database = await createScaledDatabase()
  const web = await start('web', database.url)
  const headers = { authorization: `Bearer ${rootKey}`, 'content-type': 'application/json' }
  const call = async (path: string, init: RequestInit): Promise<Response> => {
    const response = await fetch(`${web.origin}/millrace/v1${path}`, init)
    if (!response.ok) throw new Error(await response.text())
    return response
  }
  return {
    ...database,
    web,
    post: (path: string, body: object) => call(path, { method: 'POST', headers, body: JSON.stringify(body) }),
    follow: (path: string) => call(path, { headers: { ...headers, accept: 'text/event-stream' } }),
    runs: async (): Promise<string[]> => {
      const text = `select concat_ws(' ', job, state, attempt) as run from millrace.job_runs order by id`
      return (await database.owner.query<{ run: string }>(text)).rows.map(({ run }) => run)
    },
  }
}

describe('the pods', () => {
  it('only start after the migration, which can run twice', async () => {
    const database = await createTestDatabase()
    onTestFinished(() => database.drop())
    const exitCodeOf = async (name: string): Promise<number | null> => (await run(name, database.url)).ended
    expect([await exitCodeOf('web'), await exitCodeOf('worker-mail')]).toEqual([1, 1])
    expect([await exitCodeOf('migrate'), await exitCodeOf('migrate')]).toEqual([0, 0])
    await start('web', database.url)
  })

  it('keep the site in service without its database, but admit no new web pod', async () => {
    const { url, owner, web } = await deploy()
    const name = new URL(url).pathname.slice(1)
    const admin = Object.assign(new URL(url), { pathname: '/postgres' }).href
    await query(admin, `alter database "${name}" allow_connections false`)
    await owner.query(`select pg_terminate_backend(pid) from pg_stat_activity
      where datname = current_database() and application_name like 'millrace%'`)
    await expect.poll(() => web.probe('startupProbe')).toBe(503)
    expect([await web.probe('livenessProbe'), await web.probe('readinessProbe')]).toEqual([200, 200])
  })

  it('run the jobs that their query names, and stop in time, also with an open stream', async () => {
    const { url, web, post, follow, backlog, runs } = await deploy()
    await post('/streams/users/events', { type: 'user.created', data: { email: 'ada@example.com' } })
    await expect.poll(() => backlog('mail')).toBe(1)
    await post('/jobs/digest/runs', { data: null })
    await post('/jobs/transcode/runs', { data: { lengthMs: 0 } })
    expect([await backlog('mail'), await backlog('video')]).toEqual([2, 1])

    const mail = await start('worker-mail', url)
    await expect.poll(() => backlog('mail')).toBe(0)
    expect(await mail.terminate()).toBe(0)
    expect(await runs()).toEqual(['welcome succeeded 1', 'digest succeeded 1', 'transcode queued 0'])

    const reading = (await follow('/streams/users/events')).text().catch(() => {})
    expect(await web.terminate()).toBe(0)
    await reading
  })

  it('finish a job that takes longer than the default grace period', async () => {
    const { url, post, runs } = await deploy()
    const video = await start('worker-video', url)
    await post('/jobs/transcode/runs', { data: { lengthMs: 12_000 } })
    await expect.poll(runs).toEqual(['transcode running 1'])
    expect(await video.terminate()).toBe(0)
    expect(await runs()).toEqual(['transcode succeeded 1'])
  })

  it('give back a job that outlasts their grace period, before they are killed', async () => {
    const { url, post, backlog, runs } = await deploy()
    const spec = structuredClone(podOf('worker-video'))
    const grace = spec.containers[0].env!.find(({ name }) => name === 'GRACE_SECONDS')!
    // only the time between the two counts
    spec.terminationGracePeriodSeconds -= Number(grace.value)
    grace.value = '0'
    const video = await runPod(spec, image, { app: { DATABASE_URL: url } })
    await post('/jobs/transcode/runs', { data: { lengthMs: 3_600_000 } })
    await expect.poll(runs).toEqual(['transcode running 1'])
    expect(await video.terminate()).toBe(0)
    expect([await runs(), await backlog('video')]).toEqual([['transcode queued 0'], 1])
  })

  it('take over the job of a pod that was killed', async () => {
    const { url, owner, post, backlog, runs } = await deploy()
    const killed = await start('worker-video', url)
    await post('/jobs/transcode/runs', { data: { lengthMs: 3_600_000 } })
    await expect.poll(runs).toEqual(['transcode running 1'])
    await killed.kill()
    await passInDatabase((text, values) => owner.query(text, values), 60_000)
    expect(await backlog('video')).toBe(1)
    await start('worker-video', url)
    await expect.poll(runs).toEqual(['transcode running 2'])
  })
})
