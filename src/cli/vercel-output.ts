// Edits a build in the format of Vercel's Build Output API, version 3.
import { cpSync, existsSync, readFileSync, realpathSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { pathBelow } from '../server/http/path-below.ts'
import { wakesTrigger } from '../admin/settings/vercel-trigger.ts'
import { usageError } from './usage-error.ts'
import { traceServer, usesReactRouter } from './vercel-react-router.ts'

interface Routing {
  routes?: { src?: string; dest?: string }[]
}

interface FunctionConfig {
  runtime?: string
  maxDuration?: number | 'max'
  environment?: Record<string, string>
}

interface Server {
  config: FunctionConfig
  copyTo(folder: string): void
}

/** Every plan allows this. */
const leastSeconds = 300

/**
 * Adds a copy of the framework's server that consumes the queue, and returns its path. It has to be a copy, because a
 * trigger makes a function private. Vercel calls it at that path, so the framework passes the request to the app.
 *
 * @throws a usage error if the folder has no such build
 */
export async function addQueueFunction(cwd: string, basePath: string): Promise<string> {
  pathBelow(basePath)
  const output = join(cwd, '.vercel/output')
  const path = `${basePath}/wakes`
  const isUnpacked = usesReactRouter(cwd) && !existsSync(join(output, 'config.json'))
  const { config, copyTo }: Server = isUnpacked
    ? await traceServer(cwd, basePath)
    : serverIn(functionFor(output, path))
  if (config.runtime === 'edge') throw usageError(`${basePath} is built for the Edge runtime: use Node.js.`)
  const copy = join(output, 'functions', `${path}.func`)
  rmSync(copy, { recursive: true, force: true })
  copyTo(copy)
  const { maxDuration = 0 } = config
  const consumer = {
    ...config,
    maxDuration: maxDuration === 'max' ? maxDuration : Math.max(maxDuration, leastSeconds),
    environment: { ...config.environment, MILLRACE_QUEUE_CONSUMER: '1' },
    experimentalTriggers: [{ ...wakesTrigger, consumer: 'millrace' }],
  }
  writeFileSync(join(copy, '.vc-config.json'), JSON.stringify(consumer, null, 2))
  return path
}

function serverIn(folder: string): Server {
  return {
    config: readJson(join(folder, '.vc-config.json')),
    copyTo: (copy) => cpSync(folder, copy, { recursive: true, verbatimSymlinks: true }),
  }
}

/** The folder of the first function to which the build's routes send a path. */
function functionFor(output: string, path: string): string {
  const file = join(output, 'config.json')
  if (!existsSync(file))
    throw usageError(
      "There is no build in .vercel/output: run this after a build with your framework's adapter for Vercel.",
    )
  const folder = (readJson<Routing>(file).routes ?? [])
    .filter(({ src, dest }) => src && dest && new RegExp(`^(?:${src})$`).test(path))
    .map(({ dest }) => join(output, 'functions', `${dest!.split('?')[0]!.replace(/^\/$/, 'index')}.func`))
    .find(existsSync)
  if (folder === undefined)
    throw usageError(`No function of this build serves ${path}: add Millrace's route, or pass --base-path.`)
  // frameworks link the names of their routes to one function
  return realpathSync(folder)
}

function readJson<Content>(file: string): Content {
  return JSON.parse(readFileSync(file, 'utf8')) as Content
}
