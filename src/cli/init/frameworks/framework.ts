import type { Platform } from '../platforms/platform.ts'
import type { Project } from '../project.ts'

/** How Millrace gets into the apps of one framework. A deploy target takes the steps that it needs. */
export interface Framework {
  id:
    | 'next'
    | 'sveltekit'
    | 'react-router'
    | 'tanstack-start'
    | 'nuxt'
    | 'nest'
    | 'fastify'
    | 'express'
    | 'hono'
    | 'node'
    | 'unknown'
  name: string
  /** Drafts the file with the streams and jobs, unless there is one. Returns its path. */
  addApp(project: Project): string
  /** Passes the requests below /millrace to the app. */
  addRoute(project: Project, app: string): void
  /** Runs the workers in the framework's server, also in development. */
  addStart(project: Project, app: string): void
  /** How the framework's own development server runs. */
  local(project: Project): Pick<Platform, 'url' | 'envFiles' | 'howToLoad'>
}

/** Frameworks whose server code is built by their own tools. All others are libraries in the user's entry. */
export const withOwnBuild: readonly Framework['id'][] = [
  'next',
  'sveltekit',
  'react-router',
  'tanstack-start',
  'nuxt',
]

/** Drafts a file that only Millrace needs. One of the user's with that name stays as it is. */
export function addFile({ draft }: Project, path: string, code: string): void {
  const text = draft.read(path)
  if (text === '') draft.append(path, code)
  else if (!/millrace/i.test(text)) draft.left.push(`${path} is in the way. Add this to it:\n${code}`)
}
