import { posix } from 'node:path'
import { usageError } from '../../usage-error.ts'
import { addAppFile, extensionLike, sourceWith } from '../app-file.ts'
import { usesNeon } from '../database-client.ts'
import { readConfig } from '../edits/config-file.ts'
import { hasCode } from '../edits/source-code.ts'
import { withOwnBuild, type Framework } from '../frameworks/framework.ts'
import { packageFolder } from '../manual.ts'
import type { Project } from '../project.ts'
import { cfFile, configureCf, readCf, usesCf } from './cf.ts'
import { deployedSettings, keysStep, localUrl, type Platform } from './platform.ts'
import { addClass, addEntry, howToWrap, wrapEntry } from './worker-entry.ts'
import { addNuxtEntry } from './worker-nuxt.ts'
import { migrateInWorkerScripts, type Production } from './worker-scripts.ts'
import { addSvelteKitEntry } from './worker-sveltekit.ts'
import { configureWrangler, hasQueue, isOnFreePlan, wranglerFiles, type WranglerConfig } from './wrangler.ts'

;[] = ['next', 'sveltekit', 'react-router', 'tanstack-start', 'nuxt']

const wholeExample = 'This page shows a whole Worker with Hono, Drizzle and Neon:'

interface Worker {
  project: Project
  framework: Framework
  /** The configuration of Wrangler or `cf`. */
  file: string
  config: WranglerConfig
}

/**
 * Drafts the Worker's entry and configuration.
 *
 * @throws a usage error if the configuration is missing or invalid, or is for Pages
 */
export function setUpWorker(project: Project, framework: Framework): Platform {
  const isCf = usesCf(project)
  const { file, config } = isCf ? { file: cfFile, config: readCf(project) } : readWrangler(project)
  const worker = { project, framework, file, config }
  const app = withOwnBuild.includes(framework.id) ? framework.addApp(project) : addAppBesideEntry(worker)
  if (developsInNode(worker)) {
    framework.addRoute(project, app)
    framework.addStart(project, app)
  }
  const argument = attach(worker, app)
  const warnings = isCf ? configureCf(project) : configureWrangler(project.draft, file, config)
  const production = migrateInWorkerScripts(project, config, (env) =>
    isCf ? 'cf deploy' : deployCommand(worker, argument, env),
  )
  return {
    name: `${framework.id === 'node' ? '' : `${framework.name} on `}Cloudflare Workers`,
    ...localOf(worker),
    needsGateway: project.has('@neondatabase/serverless') && !developsInNode(worker),
    warnings,
    deploySteps: deploySteps(worker, argument, production),
    reading: usesNeon(project)
      ? [`${wholeExample}\n${packageFolder(project.draft)}/docs/start/hono-drizzle-neon.md`]
      : [],
  }
}

function readWrangler({ draft, sources }: Project): Pick<Worker, 'file' | 'config'> {
  const file = wranglerFiles.find(draft.exists)
  const config = file === undefined ? undefined : readConfig<WranglerConfig>(draft, file)
  const hasPagesPreset = sources.some(
    (path) => path.startsWith('nuxt.config.') && hasCode(draft, path, /preset : .cloudflare.pages/),
  )
  if (hasPagesPreset || config?.pages_build_output_dir !== undefined)
    throw usageError(
      'Cloudflare Pages has no crons and no Durable Objects of its own: Millrace needs a Worker.',
    )
  if (file === undefined)
    throw usageError(
      'Millrace needs a wrangler.jsonc for its Durable Object and cron: create it, and run init again.',
    )
  if (config === undefined) throw usageError(`${file} has a syntax error: correct it, and run init again.`)
  return { file, config }
}

/** Undefined: the entry is built, or in a package. */
function ownEntry({ project, config }: Worker): string | undefined {
  return project.sources.find((path) => path === posix.normalize(config.main ?? ''))
}

function addAppBesideEntry(worker: Worker): string {
  const { project } = worker
  const entry = ownEntry(worker)
  return addAppFile(project, posix.dirname(entry ?? 'src/index'), extensionLike(project, entry))
}

/** Then the development server runs neither the Worker's entry nor its objects. */
function developsInNode({ project, framework }: Worker): boolean {
  return withOwnBuild.includes(framework.id) && !project.has('@cloudflare/vite-plugin')
}

/** Adds the app to the Worker's entry. Returns the entry if Wrangler's commands have to name it. */
function attach(worker: Worker, app: string): string | undefined {
  const { project, framework, file, config } = worker
  // init can't give `cf` another entry
  const main = file === cfFile ? undefined : config.main
  const entry = ownEntry(worker)
  if (framework.id === 'sveltekit' && main !== undefined) return addSvelteKitEntry(project, main)
  if (sourceWith(project, 'millrace/cloudflare', /\bdurableObject\b/) !== undefined) return undefined
  const wrapped = sourceWith(project, 'millrace/cloudflare', /\bwithMillrace\b/)
  if (wrapped !== undefined) addClass(project, (entry ?? wrapped) === wrapped ? wrapped : undefined)
  else if (framework.id === 'nuxt') addNuxtEntry(project, app)
  else if (framework.id === 'unknown')
    project.draft.left.push(
      `init doesn't know ${framework.name}, so it has changed none of your code. ${howToWrap(project, app, entry)}`,
    )
  else if (withOwnBuild.includes(framework.id) && entry === undefined && main !== undefined)
    addEntry(project, app, { file, main })
  else wrapEntry(project, app, entry)
  return undefined
}

function deployCommand({ project, framework }: Worker, argument: string | undefined, env?: string): string {
  const { has, manager, manifest } = project
  const flag = env === undefined ? '' : ` --env ${env}`
  if (has('@opennextjs/cloudflare'))
    return `opennextjs-cloudflare build${flag} && opennextjs-cloudflare deploy${flag}`
  const isBuilt = [...withOwnBuild, 'unknown'].includes(framework.id) || has('@cloudflare/vite-plugin')
  const build = isBuilt && manifest.scripts?.build !== undefined ? `${manager.name} run build && ` : ''
  // Vite's plugin chooses the environment when it builds
  const variable = flag && build && has('@cloudflare/vite-plugin') ? `CLOUDFLARE_ENV=${env} ` : ''
  return `${variable}${build}wrangler deploy${argument === undefined ? '' : ` ${argument}`}${flag}`
}

function localOf(worker: Worker): ReturnType<Framework['local']> {
  const { project, framework, config } = worker
  const { draft } = project
  if (developsInNode(worker)) {
    const local = framework.local(project)
    const copy = (file: string): string =>
      `To try the build with Wrangler, also copy the settings from ${file} to .dev.vars.`
    return draft.exists('.dev.vars') ? { howToLoad: copy, ...local } : local
  }
  const dotEnv = ['.env.local', '.env']
  return {
    url: localUrl(project, project.has('@cloudflare/vite-plugin') ? 5173 : (config.dev?.port ?? 8787)),
    // a new .dev.vars would hide these from Wrangler
    envFiles: !draft.exists('.dev.vars') && dotEnv.some(draft.exists) ? dotEnv : ['.dev.vars'],
  }
}

function deploySteps(
  { project, file, config }: Worker,
  argument: string | undefined,
  { scripts, flags }: Production,
): string[] {
  const { exec, name } = project.manager
  const deploy = `${name} run ${scripts.length === 1 ? scripts[0] : 'SCRIPT'}`
  const which =
    scripts.length === 1 ? '' : ` SCRIPT is the one that deploys production: ${scripts.join(' or ')}.`
  const wrangler = (command: string, names: readonly string[]): string =>
    names.map((one) => `\n${exec} wrangler ${command} ${one}${flags}`).join('')
  const plan = `Millrace needs Workers Paid. To try the free plan, remove limits from ${file}, and set MILLRACE_SUBREQUESTS to 50 in its ${file === cfFile ? 'env' : 'vars'}.`
  const secrets = [...deployedSettings, 'MILLRACE_ENVIRONMENT']
  const naming = 'The last is "production". Give staging and previews other names.'
  const upload = `${exec} wrangler versions upload ${argument}${flags}`
  return [
    ...(isOnFreePlan(config) ? [] : [plan]),
    keysStep,
    file === cfFile
      ? `Put ${secrets.join(', ')} into a file that git ignores. Pass it to the first deploy with --secrets-file.\n${naming}`
      : `Set the secrets of production's Worker${config.env ? ', and then those of each other environment' : ''}. ${naming}${wrangler('secret put', secrets)}`,
    `Migrate and deploy.${which} The first migration names the database:\nDATABASE_URL='postgres://…' MILLRACE_ENVIRONMENT=production ${deploy}`,
    `If Cloudflare builds from Git, open the Worker's Settings > Build. Add DATABASE_URL and MILLRACE_ENVIRONMENT as build secrets, and set the deploy command, which doesn't migrate by default, to:\n${deploy}`,
    ...(argument === undefined ? [] : [`There, also set the command for other branches to:\n${upload}`]),
    ...(hasQueue(config)
      ? [`A day after this deploy, remove MILLRACE_QUEUE and its consumer from ${file}.`]
      : []),
  ]
}
