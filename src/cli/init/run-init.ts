import { join } from 'node:path'
import { ask } from '../confirm.ts'
import { hasDrizzle } from '../has-drizzle.ts'
import type { Io } from '../io.ts'
import { printable } from '../printable.ts'
import { counted } from '../../base/errors/text.ts'
import { createStyle, type Style } from '../style.ts'
import { usageError } from '../usage-error.ts'
import { findClient } from './database-client.ts'
import { addSchemaFilter } from './drizzle-kit.ts'
import { createDraft, type Change } from './edits/draft.ts'
import { foldersUp } from './folders-up.ts'
import { findFramework } from './frameworks/find-framework.ts'
import type { Framework } from './frameworks/framework.ts'
import { checkFrameworkConfig } from './frameworks/obstacles.ts'
import { addLocalSettings } from './local-settings.ts'
import { addManualPointer, manualStep } from './manual.ts'
import { setUpTarget } from './platforms/find-target.ts'
import { readProject, type Project } from './project.ts'
import { addSharedApp, findSharedApp, usersOf } from './shared-app.ts'

/** The options of `millrace init`. */
export interface InitFlags {
  yes?: boolean
  dryRun?: boolean
}

/** Plans all changes, shows them, and writes them if the user agrees. */
export async function runInit(io: Io, flags: InitFlags): Promise<void> {
  const style = createStyle(io.stdout, io.env)
  const say = (...lines: string[]): void => io.stdout.write(`${lines.join('\n')}\n`)
  const draft = createDraft(io.cwd)
  const project = readProject(draft, io.env)
  const framework = findFramework(project)
  const users = framework.id === 'node' ? usersOf(project) : []
  const {
    name,
    sections,
    warnings = [],
  } = users.length > 0 ? planShared(project, users) : await planApp(project, framework, io)
  addManualPointer(draft)

  const changes = draft.changes()
  say(`Found ${[name, findClient(project)?.name, project.manager.name].filter(Boolean).join(', ')}.`, '')
  for (const change of changes) say(...linesOf(change, style), '')
  for (const warning of warnings) say(`${style.yellow('warning')} ${warning}`, '')
  if (changes.length === 0) say('There is nothing to write.')
  else if (flags.dryRun) say('This is a dry run, so nothing was written.')
  else if (flags.yes || (await agrees(io))) {
    draft.write()
    say(`${style.green('✓')} wrote ${counted(changes.length, 'file')}`)
  } else return say('Nothing was written.')

  for (const [title, steps] of Object.entries({ 'Left for you to change:': draft.left, ...sections }))
    if (steps.length > 0) say('', style.bold(title), ...steps.map(numbered))
}

/** What was found, and the steps under each title. */
interface Plan {
  name: string
  warnings?: string[] | undefined
  sections: Record<string, string[]>
}

async function planApp(own: Project, framework: Framework, io: Io): Promise<Plan> {
  const project = { ...own, sharedApp: findSharedApp(own) }
  checkFrameworkConfig(project)
  const platform = setUpTarget(project, framework)
  addSchemaFilter(project, io.env.MILLRACE_SCHEMA || 'millrace')
  const databaseSteps = await addLocalSettings(project, platform, io)
  const start = `Start your app, open ${platform.url}, and log in with MILLRACE_ROOT_KEY.`
  const check = `Check the deployed app:\nMILLRACE_ROOT_KEY=… ${project.manager.exec} millrace doctor https://…`
  return {
    name: platform.name + (project.sharedApp ? ` with the jobs of ${project.sharedApp}` : ''),
    warnings: platform.warnings,
    sections: {
      'To run it:': [...installSteps(project, platform.packages), ...databaseSteps, start],
      'To deploy it:': [...platform.deploySteps, check],
      'To learn more:': [manualStep(project.draft), ...(platform.reading ?? [])],
    },
  }
}

function planShared(project: Project, users: readonly string[]): Plan {
  addSharedApp(project)
  const next = `Run init in each app that uses these jobs, such as ${users.join(' and ')}.`
  const sections = {
    'To run it:': [...installSteps(project), next],
    'To learn more:': [manualStep(project.draft)],
  }
  return { name: 'a shared package', sections }
}

/** Drizzle, if the package manager leaves it out. With Plug'n'Play, also the drivers that Drizzle imports. */
function peersToInstall({ draft, manager }: Project): string[] {
  const isPlugAndPlay = foldersUp(draft).some((folder) => draft.exists(join(folder, '.pnp.cjs')))
  if (isPlugAndPlay) return ['drizzle-orm', 'pg', '@neondatabase/serverless']
  return manager.name === 'yarn' || !hasDrizzle() ? ['drizzle-orm'] : []
}

function installSteps(project: Project, packages: readonly string[] = []): string[] {
  const { has, manager, manifest } = project
  const missing = [...packages, ...peersToInstall(project)].filter((name) => !has(name))
  return [
    ...(manifest.dependencies?.millrace ? [] : ["Add Millrace's package to the dependencies of this app."]),
    ...(missing.length === 0 ? [] : [`Install what it needs:\n${manager.add} ${missing.join(' ')}`]),
  ]
}

async function agrees(io: Io): Promise<boolean> {
  if (!io.stdin.isTTY) throw usageError('Nothing was written. To make these changes, add --yes.')
  return /^y(es)?$/i.test(await ask(io, 'Make these changes? [y/N] '))
}

function linesOf({ path, isNew, lines }: Change, style: Style): string[] {
  return [
    style.bold(`${isNew ? 'create' : 'add to'} ${printable(path)}`),
    ...lines.map(({ text, isWhole }) => {
      const shown = printable(text.replace(/^(\w+_KEY|DATABASE_URL)=.*/, '$1=…').replaceAll('\t', '  '))
      return isWhole ? style.green(`  + ${shown}`) : style.yellow(`  ~ ${shown}`)
    }),
  ]
}

function numbered(step: string, index: number): string {
  return `  ${index + 1}. ${step.trimEnd().split('\n').map(printable).join('\n       ')}`
}
