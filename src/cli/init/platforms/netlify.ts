import { posix } from 'node:path'
import { neonFreePlan, slowerCron } from '../../../admin/findings/sleep-findings.ts'
import { addAppFile, importLine, importPath } from '../app-file.ts'
import { usesNeon } from '../database-client.ts'
import { addToConfig, readConfig } from '../edits/config-file.ts'
import { addFile, withOwnBuild, type Framework } from '../frameworks/framework.ts'
import { migrateInDeploy } from '../migrate-script.ts'
import type { Project } from '../project.ts'
import { redirectsToSlash } from './next.ts'
import { adoptStep, deployedSettings, keysStep, type Platform } from './platform.ts'
import { setUpServer } from './server.ts'

interface Config {
  build?: { command?: string; functions?: string }
  context?: Record<string, { command?: string }>
  functions?: { directory?: string }
}

const file = 'netlify.toml'
const everyMinute = "export const config = { schedule: '* * * * *' }"
const publicStep =
  "Make the project public: a new one may be private, and the scheduled function can't pass Netlify's login.\nSee Project configuration > General > Visitor access."
/** From a table's name to the start of its command's text. */
const commandStart =
  /^[ \t]*\[([^[\]\n]+)\](?:.*\r?\n(?![ \t]*\[))+?[ \t]*command[ \t]*=[ \t]*(?:"""|'''|"|')\s*/gm
const deployWithoutBuild = /\b(netlify|ntl) deploy\b[^&|;]*--no-build/

/** Drafts the route, a function that runs what is due every minute, and the migration in the build. */
export function setUpNetlify(project: Project, framework: Framework): Platform {
  const config = readConfig<Config>(project.draft, file) ?? {}
  const folder = posix.normalize(
    config.functions?.directory ?? config.build?.functions ?? 'netlify/functions',
  )
  // Netlify turns the server of each of these into a function
  const isBuilt = withOwnBuild.includes(framework.id)
  // Netlify runs no server, so it only has this app's static files
  if (!isBuilt && framework.id !== 'node' && !project.draft.exists(folder))
    return setUpServer(project, framework)
  const extension = project.draft.exists('tsconfig.json') ? '.mts' : '.mjs'
  const cronFile = posix.join(folder, `millrace-cron${extension}`)
  if (isBuilt) addToFramework(project, framework, cronFile)
  else addFunctions(project, cronFile, extension)
  migrateInBuilds(project, config)
  return {
    name: isBuilt ? `${framework.name} on Netlify` : 'Netlify Functions',
    ...(isBuilt ? framework.local(project) : { url: 'http://localhost:8888/millrace', envFiles: ['.env'] }),
    deploySteps: [
      keysStep,
      `Set ${deployedSettings.join(', ')}${isBuilt ? ' and a random CRON_SECRET' : ''}, for builds and functions.`,
      'Netlify migrates with each build.',
      usesNeon(project)
        ? `${cronFile} runs every minute, which keeps a Neon database awake.\n${neonFreePlan}.\n${slowerCron}.`
        : `${cronFile} runs every minute, which keeps the database awake.`,
      ...(isBuilt ? [publicStep] : []),
      adoptStep(project),
    ],
  }
}

/** The app's file may use what only the framework can bundle, so the scheduled function calls the site instead. */
function addToFramework(project: Project, framework: Framework, cronFile: string): void {
  const app = framework.addApp(project)
  framework.addRoute(project, app)
  framework.addStart(project, app)
  const path = `/millrace/cron${framework.id === 'next' && redirectsToSlash(project) ? '/' : ''}`
  const code = `${everyMinute}

export default async function runMillrace() {
  const headers = { authorization: \`Bearer \${process.env.CRON_SECRET}\` }
  const url = \`\${process.env.URL}${path}\`
  const { status } = await fetch(url, { headers, redirect: 'manual' })
  if (status !== 204) throw new Error(\`\${url} answered \${status}. Is the project public, and CRON_SECRET set?\`)
}
`
  addFile(project, cronFile, code)
}

function addFunctions(project: Project, cronFile: string, extension: string): void {
  const folder = posix.dirname(cronFile)
  // every file in the folder of functions would become one
  const app = addAppFile(project, posix.dirname(folder), extension)
  const importApp = importLine('app', importPath(project, cronFile, app))
  const route = `${importApp}

export const config = { path: ['/millrace', '/millrace/*'] }
export default (request${extension === '.mts' ? ': Request' : ''}) => app.fetch(request)
`
  addFile(project, posix.join(folder, `millrace-api${extension}`), route)
  const cron = `${importLine('seconds', 'millrace/app')}
${importLine('serverless', 'millrace/serverless')}
${importApp}

const host = serverless(app)

${everyMinute}
export default () => host.cron(seconds(28))
`
  addFile(project, cronFile, cron)
}

/** Not in the script `build`, which has to work without a database. */
function migrateInBuilds(project: Project, { build, context = {} }: Config): void {
  const { draft, manager, manifest } = project
  const migrate = `${manager.exec} millrace migrate --deploy`
  if (build?.command === undefined) {
    if (draft.read(file).trim() === '') draft.append(file, '[build]\n')
    const value = manifest.scripts?.build ? `${migrate} && ${manager.name} run build` : migrate
    addToConfig(draft, file, { path: ['build', 'command'], value })
  } else beginCommand(project, 'build', build.command, migrate)
  // a context's command replaces the build's
  for (const [name, { command }] of Object.entries(context))
    if (command !== undefined && name !== 'dev') beginCommand(project, `context.${name}`, command, migrate)
  for (const [name, command = ''] of Object.entries(manifest.scripts ?? {}))
    if (deployWithoutBuild.test(command)) migrateInDeploy(project, name)
}

function beginCommand({ draft }: Project, table: string, command: string, start: string): void {
  if (command.includes('millrace migrate')) return
  const commands = Array.from(draft.read(file).matchAll(commandStart))
  const found = commands.find(([, name]) => name!.replaceAll(/["']/g, '') === table)
  if (found === undefined)
    return void draft.left.push(`In ${file}, begin the command of ${table} with:\n${start} &&`)
  draft.insert(file, [{ at: found.index + found[0].length, text: start + (command.trim() && ' && ') }])
}
