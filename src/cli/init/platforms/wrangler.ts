import { publicFetchFlag } from '../../../base/errors/send-refusal.ts'
import { addToConfig } from '../edits/config-file.ts'
import type { Draft } from '../edits/draft.ts'
import { dailyCron } from './platform.ts'
import { privateOriginFlag, publicFetchText } from './public-fetch.ts'

/** In the order in which Wrangler looks for them. */
export const wranglerFiles: readonly string[] = ['wrangler.json', 'wrangler.jsonc', 'wrangler.toml']

/** The parts of Wrangler's configuration that matter here. */
export interface WranglerConfig {
  name?: string
  main?: string
  compatibility_date?: string
  compatibility_flags?: string[]
  route?: Route
  routes?: Route[]
  triggers?: { crons?: string[] }
  queues?: { producers?: { binding: string }[] }
  durable_objects?: { bindings?: { name: string }[] }
  migrations?: { new_sqlite_classes?: string[] }[]
  exports?: Record<string, { type?: string }>
  previews?: Pick<WranglerConfig, 'durable_objects'>
  version_metadata?: { binding: string }
  assets?: { not_found_handling?: string; run_worker_first?: boolean | string[] }
  secrets?: { required?: string[] }
  limits?: { cpu_ms?: number }
  vars?: { MILLRACE_SUBREQUESTS?: unknown; MILLRACE_EGRESS_PROXY?: unknown }
  dev?: { port?: number }
  pages_build_output_dir?: string
  env?: Record<string, WranglerConfig>
}

type Route = string | { custom_domain?: boolean }

/** The top level of the file, or one of its environments. */
interface Section {
  draft: Draft
  file: string
  path: string[]
  own: WranglerConfig
}

/** Adds what each environment lacks, and returns the warnings. */
export function configureWrangler(draft: Draft, file: string, config: WranglerConfig): string[] {
  const sections: Section[] = [
    { draft, file, path: [], own: config },
    ...Object.entries(config.env ?? {}).map(([key, own]) => ({ draft, file, path: ['env', key], own })),
  ]
  for (const section of sections)
    configure(section, section.own.name ?? (config.name && `${config.name}-${section.path[1]}`))
  return addPublicFetch(file, sections)
}

/** The flag would break a Worker in front of an origin. So one with a route has to choose, or its deploy fails. */
function addPublicFetch(file: string, sections: readonly Section[]): string[] {
  const lacking = sections.filter(
    ({ own: { compatibility_flags: flags }, path }) =>
      (path.length === 0 || flags) && !flags?.includes(publicFetchFlag),
  )
  if (lacking.length === 0) return []
  if (sections.some(({ own }) => mayHaveOrigin(own))) return [publicFetchText(`${file} lacks`)]
  for (const section of lacking) addItem(section, ['compatibility_flags'], publicFetchFlag)
  return [publicFetchText(`${file} gets`)]
}

function mayHaveOrigin({ route, routes, compatibility_flags: flags }: WranglerConfig): boolean {
  return (
    flags?.includes(privateOriginFlag) === true ||
    [route ?? [], routes ?? []].flat().some((one) => typeof one === 'string' || one.custom_domain !== true)
  )
}

function configure(section: Section, worker: string | undefined): void {
  const { draft, file, path, own } = section
  const { compatibility_flags: flags, triggers, assets } = own
  // environments inherit these, unless they have their own, but they inherit no bindings
  const isTop = path.length === 0
  if ((isTop || flags) && !flags?.includes('nodejs_compat'))
    addItem(section, ['compatibility_flags'], 'nodejs_compat')
  if ((isTop || triggers) && !triggers?.crons?.includes(dailyCron))
    addItem(section, ['triggers', 'crons'], dailyCron)
  if ((isTop || own.limits) && own.limits?.cpu_ms === undefined && !isOnFreePlan(own))
    addToConfig(draft, file, { path: [...path, 'limits', 'cpu_ms'], value: maxCpuMs })
  if (own.version_metadata === undefined)
    addToConfig(draft, file, { path: [...path, 'version_metadata'], value: { binding: versionBinding } })
  const first = assets?.run_worker_first
  if (Array.isArray(first) && !first.includes('/*'))
    for (const route of ['/millrace', '/millrace/*'].filter((one) => !first.includes(one)))
      addItem(section, ['assets', 'run_worker_first'], route)
  noteObstacles(section)
  addObjects(section, worker)
}

export const versionBinding = 'CF_VERSION_METADATA'

/** The most that Cloudflare allows. All the jobs of a drain share it, and the default is a tenth of it. */
export const maxCpuMs = 300_000

/** That plan refuses a deploy with a CPU limit. Its only sign in a project is its limit of subrequests. */
export function isOnFreePlan({ vars }: WranglerConfig): boolean {
  return Number(vars?.MILLRACE_SUBREQUESTS) <= 50
}

/** The name that the Worker's entry exports it under. */
export const objectClass = 'MillraceObject'
export const objectBinding = 'MILLRACE_OBJECTS'

function hasObjects(config?: Pick<WranglerConfig, 'durable_objects'>): boolean {
  return config?.durable_objects?.bindings?.some(({ name }) => name === objectBinding) === true
}

function addObjects(section: Section, worker: string | undefined): void {
  const { own } = section
  if (hasObjects(own)) return
  const binding = { name: objectBinding, class_name: objectClass }
  addItem(section, ['durable_objects', 'bindings'], binding)
  declareClass(section)
  // with the name of the Worker, these are production's objects; a Preview's own would count as live (J5)
  if (worker !== undefined && !hasObjects(own.previews))
    addItem(section, ['previews', 'durable_objects', 'bindings'], { ...binding, script_name: worker })
}

/** Wrangler has two ways, and refuses a mix. Environments inherit both, unless they have their own. */
function declareClass(section: Section): void {
  const { draft, file, path, own } = section
  const { migrations, exports = {} } = own
  if (objectClass in exports || migrations?.some((one) => one.new_sqlite_classes?.includes(objectClass)))
    return
  if (Object.values(exports).some(({ type }) => type === 'durable-object'))
    addToConfig(draft, file, {
      path: [...path, 'exports', objectClass],
      value: { type: 'durable-object', storage: 'sqlite' },
    })
  else if (path.length === 0 || migrations !== undefined)
    addItem(section, ['migrations'], { tag: 'millrace', new_sqlite_classes: [objectClass] })
}

/** Whether an earlier `init` has set up a queue. */
export function hasQueue(config: WranglerConfig): boolean {
  return [config, ...Object.values(config.env ?? {})].some(({ queues }) =>
    queues?.producers?.some(({ binding }) => binding === 'MILLRACE_QUEUE'),
  )
}

function addItem({ draft, file, path }: Section, list: readonly string[], value: unknown): void {
  addToConfig(draft, file, { path: [...path, ...list], value, isItem: true })
}

/** Changes that would also change what the user's own code does. */
function noteObstacles({ draft, file, path, own }: Section): void {
  const { compatibility_date: date, assets, version_metadata: version, secrets } = own
  const leave = (what: string): void =>
    void draft.left.push(`In ${path.length === 0 ? '' : `${path.join('.')} of `}${file}, ${what}.`)
  if (date !== undefined && date < '2024-09-23') leave('raise compatibility_date to 2024-09-23 or later')
  if ((assets?.not_found_handling ?? 'none') !== 'none' && !assets?.run_worker_first)
    leave('set assets.run_worker_first to "/millrace", "/millrace/*" and the routes of your own Worker')
  if (version !== undefined && version.binding !== versionBinding)
    leave(
      `name the binding of version_metadata ${versionBinding}, so that Millrace can tell deployments apart`,
    )
  if (secrets !== undefined && !secrets.required?.includes('MILLRACE_ROOT_KEY'))
    leave('add DATABASE_URL and both keys to secrets.required')
}
