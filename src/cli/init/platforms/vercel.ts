import { nested, type Addition } from '../edits/addition.ts'
import { addToConfig, readConfig } from '../edits/config-file.ts'
import { migrateInDeploy } from '../migrate-script.ts'
import type { Project } from '../project.ts'
import { dailyCron } from './platform.ts'

const file = 'vercel.json'
const topic = 'millrace-wakes'
const cronPath = '/millrace/cron'

/** Drafts the queue's trigger for a route, the cron, and the migration in the build. */
export function setUpVercel(project: Project, wakesRoute: string): void {
  const { draft, sources, manifest, manager } = project
  // not in `build`, which has to work without a database
  migrateInDeploy(
    project,
    'vercel-build',
    manifest.scripts?.build ? `${manager.name} run build` : 'next build',
  )
  // Vercel refuses a project that has both
  const program = sources.find((path) => /^vercel\.[cm]?[jt]s$/.test(path))
  const text = draft.read(program ?? file)
  const additions: Addition[] = []
  if (!text.includes(topic))
    additions.push({
      path: ['functions', wakesRoute, 'experimentalTriggers'],
      value: { type: 'queue/v2beta', topic },
      isItem: true,
    })
  if (!text.includes(cronPath))
    additions.push({ path: ['crons'], value: { path: cronPath, schedule: dailyCron }, isItem: true })
  if (program === undefined && text.trim() === '') draft.append(file, '{\n}\n')
  for (const addition of additions) {
    if (program === undefined) addToConfig(draft, file, addition)
    else draft.left.push(`Add this to ${program}:\n${JSON.stringify(nested(addition.path, addition))}`)
  }
  if (text.includes('buildCommand') && !/millrace migrate|vercel-build/.test(text))
    draft.left.push(
      `In ${program ?? file}, begin buildCommand with:\n${manager.exec} millrace migrate --deploy &&`,
    )
  const patterns = Object.keys(readConfig<{ functions?: object }>(draft, file)?.functions ?? {})
  if (patterns.slice(0, patterns.indexOf(wakesRoute)).some((pattern) => pattern.includes('*')))
    draft.left.push(`In ${file}, move ${wakesRoute} before any pattern of "functions" that matches it, too.`)
}
