import { posix } from 'node:path'
import { findClient, publishCall } from './database-client.ts'
import { hasCode } from './edits/source-code.ts'
import type { Project } from './project.ts'

/**
 * Creates the file with the user's streams and jobs, unless the project has one.
 *
 * @param extension such as `.ts`
 * @param envImport the line that imports `env`, if the settings aren't in `process.env`
 * @returns its path, or its import if another package has it
 */
export function addAppFile(
  project: Project,
  folder: string,
  extension: string,
  isRequired = false,
  envImport?: string,
): string {
  const { draft, sources, sharedApp } = project
  if (sharedApp !== undefined) return sharedApp
  const known = findAppFile(project)
  if (known !== undefined) {
    if (!hasCode(draft, known, /^export (const|\{.*) app\b|exports\b.* app\b/))
      draft.left.push(`In ${known}, export the result of defineApp() as \`app\`.`)
    return known
  }
  let name = posix.join(folder, 'millrace')
  const taken = new Set(sources.map((path) => path.replace(/(\/index)?\.\w+$/, '')))
  while (taken.has(name) || draft.exists(name + extension)) name += '-app'
  draft.append(name + extension, appCode(project, isRequired, envImport))
  return name + extension
}

/** The file that calls `defineApp`. */
export function findAppFile(project: Project): string | undefined {
  return sourceWith(project, 'millrace/app', /\bdefineApp [(<]/)
}

/** The first file that has a text, and a pattern in its code. The text only saves the time to look closer. */
export function sourceWith({ draft, sources }: Project, text: string, pattern: RegExp): string | undefined {
  return [
    ...sources,
    ...draft
      .changes()
      .map(({ path }) => path)
      .filter((path) => path !== stemOf(path)),
  ].find((path) => draft.read(path).includes(text) && hasCode(draft, path, pattern))
}

/** How one file imports another, in the way that Node or the project's compiler needs. */
export function importPath({ draft, manifest, has, sharedApp }: Project, from: string, to: string): string {
  if (to === sharedApp) return to
  const path = posix.relative(posix.dirname(from), to).replace(/^(?!\.)/, './')
  const bare = path.replace(/\.[jt]sx?$/, '')
  if (['next', '@sveltejs/kit', '@react-router/dev', '@tanstack/react-start', 'nuxt'].some(has)) return bare
  const runsTypeScript = Object.values(manifest.scripts ?? {}).some((script) =>
    /(^| )node (--(watch|env|exp)\S* )*\S+\.m?ts\b/.test(script!),
  )
  if (runsTypeScript || hasCode(draft, from, /from ['"]\..*\.m?ts['"]/)) return path
  return manifest.type === 'module' || !/\.tsx?$/.test(to) ? path.replace(/tsx?$/, 'js') : bare
}

/** The extension for a new module beside an existing one. */
export function extensionLike({ draft }: Project, path = ''): string {
  return posix.extname(path).replace(/x$/, '') || (draft.exists('tsconfig.json') ? '.ts' : '.js')
}

/** An import of one name, such as `app as millrace`. */
export function importLine(name: string, from: string, isRequired = false): string {
  return isRequired
    ? `const { ${name.replace(' as ', ': ')} } = require('${from}')`
    : `import { ${name} } from '${from}'`
}

/** Whether Node runs a file as an ES module. */
export function isModule({ manifest }: Project, file: string): boolean {
  return /\.m[jt]s$/.test(file) || (manifest.type === 'module' && !/\.c[jt]s$/.test(file))
}

/** Whether a file is written with `require`. TypeScript has `import`, whatever it is compiled to. */
export function isCommonJs(project: Project, file: string): boolean {
  return (
    !isModule(project, file) && !/tsx?$/.test(file) && !hasCode(project.draft, file, /^(import [^(]|export )/)
  )
}

/** A path without the extension of JavaScript or TypeScript. */
export function stemOf(path: string): string {
  return path.replace(/\.[cm]?[jt]sx?$/, '')
}

function appCode(project: Project, isRequired: boolean, envImport?: string): string {
  const { manifest } = project
  // tells apps on one database apart; `@acme/shop` becomes `acme-shop`
  const name = manifest.name
    ?.match(/[a-z\d]+/gi)
    ?.join('-')
    .slice(0, 128)
  const options = [name && `name: '${name}'`, envImport && 'env: () => env'].filter(Boolean).join(', ')
  const declare = isRequired ? 'const' : 'export const'
  const example = findClient(project)?.sample ?? [`await ${publishCall})`]
  return `${importLine('days, defineApp', 'millrace/app', isRequired)}${envImport ? `\n${envImport}` : ''}

${declare} app = defineApp(${options && `{ ${options} }`})

// Events for your customers' webhooks and for your jobs, kept for 30 days, or longer while unread. To publish one:
${example.map((line) => `//   ${line}`).join('\n')}
${declare} events = app.stream('events', { retention: { ageMs: days(30) } })

// To start this job: await hello.send('world')
// Jobs can also start with { on: events.on('order.placed') } or { cron: '0 7 * * *' }.
${declare} hello = app.job('hello', {}, ({ data }) => console.log('Hello,', data))
${isRequired ? '\nmodule.exports = { app, events, hello }\n' : ''}`
}
