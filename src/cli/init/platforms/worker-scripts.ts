// The scripts of package.json that deploy a Worker.
import { migrateInDeploy } from '../migrate-script.ts'
import type { Project } from '../project.ts'
import type { WranglerConfig } from './wrangler.ts'

/** How production is deployed. */
export interface Production {
  /** More than one: nothing tells which of these scripts it is. */
  scripts: string[]
  /** What Wrangler's other commands need to mean the same Worker, such as ` --env production`. */
  flags: string
}

interface Script {
  name: string
  command: string
}

const production = /\b(prod|production|live)\b/i
const otherStage = /\b(dev|development|local|test|qa|stage|staging|preview|sandbox|pre-?prod|non-?prod)\b/i
/** Not `versions upload`, which every branch runs. */
const deployCall =
  /\b(?:wrangler(?:@\S+)?(?: -\S+ \S+)*(?: versions)?|cf|opennextjs-cloudflare) deploy\b(?![^&|;]*--dry-run)/

/**
 * Makes every script that deploys the Worker migrate first, and adds one for production if there is none.
 *
 * @param commandFor what a new script does, for an environment of the configuration or for its top level
 */
export function migrateInWorkerScripts(
  project: Project,
  config: WranglerConfig,
  commandFor: (env: string | undefined) => string,
): Production {
  const all = Object.entries(project.manifest.scripts ?? {}).map(([name, command = '']) => ({
    name,
    command,
  }))
  const deploying = all.filter((script) => deploys(script, all))
  for (const script of deploying)
    if (deployCall.test(script.command) || !deploying.some((other) => runs(script, other)))
      migrateInDeploy(project, script.name)

  const env = Object.keys(config.env ?? {}).find((name) => production.test(name) && !otherStage.test(name))
  const found = forProduction(deploying, env !== undefined)
  const flags = new Set(found.map((script) => flagsOf(script, deploying)))
  if (found.length > 0)
    return {
      scripts: found.map(({ name }) => name),
      flags: flags.size === 1 ? [...flags][0]! : ' --env NAME',
    }

  const name = env === undefined && !all.some((one) => one.name === 'deploy') ? 'deploy' : 'deploy:production'
  const command = commandFor(env)
  migrateInDeploy(project, name, command)
  return { scripts: [name], flags: flagsIn(command) }
}

/** A name such as `deploy:prod` is enough, because the script may run a file. After `cd`, it is another Worker. */
function deploys(script: Script, all: readonly Script[]): boolean {
  const { name, command } = script
  const stage = /^deploy[:-](\w+)$/.exec(name)?.[1] ?? ''
  if (name === 'deploy' || production.test(stage) || otherStage.test(stage)) return true
  if (/\bcd /.test(command)) return false
  const others = all.filter((one) => one !== script)
  return deployCall.test(command) || others.some((other) => runs(script, other) && deploys(other, others))
}

function runs(script: Script, other: Script): boolean {
  const calls = script.command.matchAll(/\b(?:npm|pnpm|yarn|bun) (?:run )?([\w:-]+)/g)
  return script !== other && Array.from(calls).some(([, name]) => name === other.name)
}

/** @param hasOwnEnv production is an environment, so a script that names none deploys another Worker */
function forProduction(all: readonly Script[], hasOwnEnv: boolean): Script[] {
  const says = (stage: RegExp, script: Script): boolean => stage.test(script.name + flagsOf(script, all))
  const possible = all.filter((script) => !says(otherStage, script))
  const named = possible.filter((script) => says(production, script))
  const found = named.length > 0 || hasOwnEnv ? named : possible
  const usual = found.filter(({ name }) => name.startsWith('deploy'))
  // a script that another runs may lack that one's build
  return (usual.length > 0 ? usual : found).filter(
    (script, _, rest) => !rest.some((one) => runs(one, script)),
  )
}

/** The flags that choose the Worker: the script's own, or those of a script that it runs. */
function flagsOf(script: Script, all: readonly Script[]): string {
  const others = all.filter((one) => one !== script)
  const inner = others.find((other) => runs(script, other))
  return flagsIn(script.command) || (inner === undefined ? '' : flagsOf(inner, others))
}

function flagsIn(command: string): string {
  // before `deploy`, `-e` and `-c` may belong to another program
  const options = Array.from(command.matchAll(/ deploy\S*( [^&|;]*)/g), ([, rest]) => rest).join('')
  const flags = options.match(/ (?:--env|-e|--config|-c|--name)[ =]\S+/g) ?? []
  const variable = /\bCLOUDFLARE_ENV=(\S+)/.exec(command)?.[1]
  const needsEnv = variable !== undefined && !flags.some((flag) => /^ --?e/.test(flag))
  return flags.join('') + (needsEnv ? ` --env ${variable}` : '')
}
