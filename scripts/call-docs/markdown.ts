// The Markdown that the pages about routes and commands share.
import { headingSlug } from '../heading-slug.mjs'
import { code, table } from '../markdown.ts'

/** An option, an argument or a field. All but the name is Markdown. */
export interface Row {
  name: string
  type: string
  preset: string
  description: string
}

export const block = (language: string, text: string): string => `\`\`\`${language}\n${text}\n\`\`\``
export const linkTo = (heading: string): string => `[${heading}](#${headingSlug(heading)})`
export const paragraphs = (...parts: (string | false | undefined)[]): string =>
  parts.filter(Boolean).join('\n\n')

/** Code spans and links, and then what a help text leaves bare: JSON, flags, settings, patterns, ids and calls. */
const codeLike =
  /`[^`]*`|\]\([^)]*\)|(\{.*\}|--[a-z][a-z-]*|\b[A-Z]+_[A-Z_]+(?:=\d)?|\w+\.\*|\w+_…|\b(?:app|step)\.\w+|\bAGENTS\.md)/g

export function marked(text: string): string {
  return text.replace(codeLike, (all, bare?: string) => (bare ? code(bare) : all))
}

export function sentence(text: string): string {
  return marked(text)
    .replace(/^[a-z]/, (letter) => letter.toUpperCase())
    .replace(/\.?$/, '.')
}

/** A help text can name its own default, as in `the port (default: 8787)`. A filter ("only …") lets all pass by default. */
export function rowOf(name: string, type: string, help: string, preset?: string): Row {
  const [remark = '', named] = / \(default: ([^)]+)\)/.exec(help) ?? []
  const absent = /\bonly\b/i.test(help) ? 'all' : 'none'
  return {
    name,
    type,
    preset: marked(named ?? preset ?? absent),
    description: sentence(help.replace(remark, '')),
  }
}

export function optionTable(rows: Row[]): string {
  if (rows.length === 0) return ''
  return table(
    ['option', 'type', 'default', 'description'],
    rows.map(({ name, type, preset, description }) => [code(name), type, preset, description]),
  )
}

/** Fewer rows are quicker to read again than to look up. */
const leastShared = 12

export type Tables = (heading: string, rows: Row[]) => string

/** Writes the tables of a page. A call that shares many rows with an earlier one links to that one. */
export function createTables(): Tables {
  const printed = new Map<string, Row[]>()
  return (heading, rows) => {
    for (const [earlier, theirs] of printed) {
      const shared = rows.filter((row) => theirs.some((other) => repeats(row, other)))
      if (shared.length < leastShared) continue
      return paragraphs(
        optionTable(rows.filter((row) => !shared.includes(row))),
        `It also takes these options of ${linkTo(earlier)}: ${shared.map(({ name }) => code(name)).join(', ')}.`,
      )
    }
    printed.set(heading, rows)
    return optionTable(rows)
  }
}

function repeats(row: Row, other: Row): boolean {
  const isAlike = row.name === other.name && row.description === other.description
  return isAlike && [other.preset, 'unchanged'].includes(row.preset)
}
