import { indentAt } from './edits/draft.ts'
import { inStyleOf, statementsOf } from './edits/source-code.ts'
import type { Project } from './project.ts'

/** Without `schemaFilter`, the `push` of drizzle-kit 1 offers to drop every schema that it doesn't know. */
export function addSchemaFilter(project: Project, schema: string): void {
  const { draft, sources } = project
  // each keeps what that version does with the user's own schemas
  const filter = `schemaFilter: ['${project.majorOf('drizzle-kit') >= 1 ? `!${schema}` : 'public'}'],`
  const files = sources.filter((path) => /(^|\/)drizzle[\w.-]*\.config\.\w+$/.test(path))
  const leave = (place: string): void =>
    void draft.left.push(
      `In ${place}, keep \`drizzle-kit push\` from dropping the schema ${schema}:\n${filter}`,
    )
  if (
    files.length === 0 &&
    project.has('drizzle-kit') &&
    !draft.read('drizzle.config.json').includes('schemaFilter')
  )
    leave("drizzle-kit's configuration")
  for (const file of files) if (!addFilter(project, file, filter, schema)) leave(file)
}

/** Returns whether the schema is safe now. */
function addFilter({ draft }: Project, file: string, filter: string, schema: string): boolean {
  const tokens = statementsOf(draft, file).flatMap((statement) => statement.tokens)
  const code = tokens.map(({ value }) => value.replaceAll('"', "'")).join('')
  if (/dialect'?:'(?!postgresql)/.test(code)) return true
  if (code.includes('schemaFilter')) {
    const names = /schemaFilter'?:(\[[^\]]*\]|'[^']*')/.exec(code)?.[1] ?? ''
    return (
      names.includes(`'!${schema}'`) ||
      (/^\[?('[\w-]+',?)+\]?$/.test(names) && !names.includes(`'${schema}'`))
    )
  }
  const [dialect, ...others] = tokens.filter(
    ({ value }, at) => value === 'dialect' && tokens[at + 1]?.value === ':',
  )
  // a spread object may bring a filter of its own
  if (dialect === undefined || others.length > 0 || code.includes('...')) return false
  const text = draft.read(file)
  const gap = dialect.startsLine ? `\n${indentAt(text, dialect.start)}` : ' '
  draft.insert(file, [{ at: dialect.start, text: inStyleOf(text, [filter]) + gap }])
  return true
}
