import { posix } from 'node:path'
import { addAppFile, extensionLike, importLine, isCommonJs, isModule, sourceWith } from '../app-file.ts'
import { hasCode, importInsertion, inStyleOf, statementsOf } from '../edits/source-code.ts'
import type { Project } from '../project.ts'
import {
  addAtEnd,
  appImport,
  findEntry,
  isStarted,
  isUnsafeToEdit,
  localOfEntry,
  noteOldResolution,
} from './entry.ts'
import type { Framework } from './framework.ts'

/** A library with which the user's own code creates the server. */
interface Server {
  /** Matches the statement that creates the server, and captures its variable. */
  creation: RegExp
  adapter?: [name: string, from: string]
  /** A call on that variable. */
  mount: string
}

/** Express 4 and 5. */
export const express: Framework = withOwnEntry('express', 'Express', {
  creation: /^(?:export )?(?:const|let|var) (\w+) (?::[^=]+)?= express \( \)$/,
  adapter: ['expressHandler', 'millrace/express'],
  mount: 'use(expressHandler(millrace))',
})

/** Hono. */
export const hono: Framework = withOwnEntry('hono', 'Hono', {
  creation: /^(?:export )?(?:const|let|var) (\w+) (?::[^=]+)?= new \w*Hono (?!.*\bbasePath\b)/s,
  mount: "all('/millrace/*', (c) => millrace.fetch(c.req.raw))",
})

/** A program without a framework. */
export const plainNode: Framework = withOwnEntry('node', 'Node')

function withOwnEntry(id: Framework['id'], name: string, server?: Server): Framework {
  const mainFile = (project: Project): string =>
    (server && findServerFile(project, server)) ??
    findEntry(project) ??
    `${project.draft.exists('src') ? 'src/' : ''}index${extensionLike(project)}`
  return {
    ...{ id, name },
    addApp(project) {
      const beside = mainFile(project)
      noteOldResolution(project)
      return addAppFile(
        project,
        posix.dirname(beside),
        extensionLike(project, beside),
        isCommonJs(project, beside),
      )
    },
    addRoute(project, app) {
      if (server !== undefined) return mount(project, server, app, findServerFile(project, server))
      project.draft.left.push(
        `For the console and the portal, pass requests below /millrace to app.fetch of ${app}, or to expressHandler(app) from millrace/express.`,
      )
    },
    addStart: (project, app) => start(project, app, findEntry(project)),
    local: (project) => localOfEntry(project, findEntry(project) ?? mainFile(project)),
  }
}

/** Groups of routes are created like the server, so other files than these would be a guess. */
function findServerFile(project: Project, { creation }: Server): string | undefined {
  const { draft, sources } = project
  const entry = findEntry(project)
  const beside = sources.filter(
    (path) =>
      /^(app|server)\.\w+$/.test(posix.basename(path)) &&
      ['.', 'src', posix.dirname(entry ?? '')].includes(posix.dirname(path)),
  )
  return [...(entry ? [entry] : []), ...beside].find((path) => hasCode(draft, path, creation))
}

function mount(project: Project, server: Server, app: string, file: string | undefined): void {
  const { draft } = project
  if (sourceWith(project, 'millrace', /\bexpressHandler \(|['"]\/millrace\/\*['"]/) !== undefined) return
  const { adapter, creation } = server
  const imports = [
    ...(adapter ? [importLine(...adapter, isCommonJs(project, file ?? app))] : []),
    ...appImport(project, file ?? app, app),
  ]
  const [created, ...others] = file ? statementsOf(draft, file).filter(({ code }) => creation.test(code)) : []
  if (file === undefined || created === undefined || others.length > 0 || isUnsafeToEdit(project, file)) {
    const code = [...imports, `server.${server.mount}`].join('\n')
    return void draft.left.push(`Where you create your server, add this before its middleware:\n${code}`)
  }
  const call = inStyleOf(draft.read(file), [`${creation.exec(created.code)![1]}.${server.mount}`])
  draft.insert(file, [{ at: created.after, text: `\n${call}` }])
  if (imports.length > 0) draft.insert(file, [importInsertion(draft, file, imports)])
}

function start(project: Project, app: string, entry: string | undefined): void {
  const { draft } = project
  if (isStarted(project)) return
  const file = entry ?? app
  const imports = [importLine('startWithServer', 'millrace/app', isCommonJs(project, file))]
  const call = `${isModule(project, file) ? 'await' : 'void'} startWithServer(millrace)`
  const code = [...imports, ...appImport(project, file, app), call].join('\n')
  if (hasCode(draft, file, /hono\/(netlify|aws-lambda)|serverless-(http|express)/))
    return void draft.left.push(
      `This app seems to be serverless: see the documentation of its platform. A long-lived process needs:\n${code}`,
    )
  if (entry === undefined || isUnsafeToEdit(project, entry))
    return void draft.left.push(`Where your app starts, run its jobs and webhooks:\n${code}`)
  addAtEnd(project, app, { file: entry, imports, lines: [call] })
}
