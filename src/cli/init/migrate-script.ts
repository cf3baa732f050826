import { addToConfig } from './edits/config-file.ts'
import { jsonNodeAt } from './edits/json.ts'
import type { Project } from './project.ts'

const migrate = 'millrace migrate'
/** The likeliest for production first. */
const startScripts = ['start:prod', 'start:production', 'prod', 'start', 'start:staging', 'start:stage']

/**
 * Makes a script of package.json migrate the deployed database first.
 *
 * @param command what the script does if it is new
 */
export function migrateInDeploy(project: Project, script: string, command?: string): void {
  if (!migrates(project, script)) prepend(project, script, `${migrate} --deploy`, command && ` && ${command}`)
}

/** Makes each script that starts a deployed server migrate first. Returns a sentence on what the deploy has to run. */
export function migrateBeforeStart(project: Project): string {
  const { name, exec } = project.manager
  const { scripts = {} } = project.manifest
  const known = startScripts.filter((script) => scripts[script] !== undefined)
  // beside another, `start` may be for development, as in NestJS
  const isForDevelopment = known.length > 1 && /\b(nest start|nodemon|watch|dev)\b/.test(scripts.start ?? '')
  const starts = known.filter((script) => script !== 'start' || !isForDevelopment)
  const [start] = starts
  if (start === undefined) return `Run \`${exec} ${migrate}\` with each deploy.`
  // With `prestart`, no shell stands between the server and its signals. Yarn 2 and newer don't run it.
  for (const script of starts)
    if (!migrates(project, script)) prepend(project, name === 'yarn' ? script : `pre${script}`, migrate)
  return `\`${name} run ${start}\` migrates first. If your server starts in another way, run \`${exec} ${migrate}\` before.`
}

function migrates({ manifest }: Project, script: string): boolean {
  return [script, `pre${script}`].some((name) => manifest.scripts?.[name]?.includes(migrate))
}

function prepend({ draft }: Project, script: string, command: string, restIfNew = ''): void {
  const path = ['scripts', script]
  const node = jsonNodeAt(draft.read('package.json'), path)
  if (node?.type !== 'string') addToConfig(draft, 'package.json', { path, value: command + restIfNew })
  else
    draft.insert('package.json', [{ at: node.offset + 1, text: command + (node.value ? ' && ' : restIfNew) }])
}
