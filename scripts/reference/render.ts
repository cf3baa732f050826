// Turns the calls and their comments into Markdown.
import { headingSlug } from '../heading-slug.mjs'
import { code, table } from '../markdown.ts'
import { splitDefault } from './comment.ts'
import { otherDefault } from './defaults.ts'
import { namedTypes, optionOrder, pages, type Page } from './pages.ts'
import type { Call, Field, Subjects } from './read-types.ts'

interface Place {
  file: string
  heading: string
  problems: string[]
  /** The options that have a row so far, by their id. */
  shown: Map<string, { link: string; path: string; summary: string }>
}

/** Returns the text of each page, by its file name. Throws with all that the comments lack. */
export function renderPages(subjects: Subjects): Map<string, string> {
  const placed = new Set(pages.flatMap(({ sections }) => sections.flatMap(({ entries }) => entries)))
  const problems = [...subjects.calls.keys(), ...subjects.shapes.keys()]
    .filter((name) => !placed.has(name))
    .map((name) => `${name} has no place in scripts/reference/pages.ts`)
  const state = { problems, shown: new Map() }
  const texts = new Map(pages.map((page) => [page.file, renderPage(page, subjects, state)]))
  if (problems.length > 0) throw new Error(`The reference is incomplete:\n${problems.join('\n')}`)
  return texts
}

function renderPage(page: Page, { calls, shapes }: Subjects, state: Omit<Place, 'file' | 'heading'>): string {
  function entry(heading: string): string[] {
    const place = { ...state, file: page.file, heading }
    const [call, shape] = [calls.get(heading), shapes.get(heading)]
    if (call !== undefined) return renderCall(call, place)
    if (shape === undefined) throw new Error(`${heading} is not in scripts/reference/subjects.ts`)
    return [shape.summary, table(['field', 'type', 'description'], fieldRows(shape.fields, place))]
  }
  const blocks = [
    `# ${page.title}`,
    '<!-- Generated from the comments in the source by `npm run docs:code`. -->',
    `${page.intro} Options whose names end in \`Ms\` take milliseconds. For rare cases, hover over a call or an option in your editor.`,
    `<!-- program\n${page.program.join('\n')}\n-->`,
    ...page.sections.flatMap(({ title, intro = '', entries }) => [
      `## ${title}`,
      intro,
      ...entries.flatMap((heading) => [`### ${heading}`, ...entry(heading)]),
    ]),
  ]
  return `${blocks.filter(Boolean).join('\n\n')}\n`.replaceAll(`](${page.file}#`, '](#')
}

function renderCall({ comment, forms, parameters }: Call, place: Place): string[] {
  const { summary, example, throws, params } = comment
  if (summary === '') place.problems.push(`${place.heading} has no description`)
  if (example === '') place.problems.push(`${place.heading} has no @example`)
  const plain = [...params].filter(([name]) => !name.includes('.'))
  return [
    forms.map((form) => code(`${place.heading}(${form})`)).join(' or '),
    summary,
    `\`\`\`ts\n${example}\n\`\`\``,
    plain.map(([name, meaning]) => `- ${code(name)}: ${meaning}`).join('\n'),
    ...parameters.flatMap(({ name, isList, fields }) =>
      renderOptions(
        `${isList ? 'Each of ' : ''}${code(name)}`,
        fields.map((field) => ({ ...field, summary: params.get(`${name}.${field.name}`) ?? field.summary })),
        place,
      ),
    ),
    throws.length === 0 ? '' : `Throws ${throws.join('; ')}.`,
  ]
}

/** Links the options that another call has explained, and gives the others a table. */
function renderOptions(subject: string, fields: Field[], place: Place): string[] {
  const others = fields.filter(({ name }) => name !== 'tx')
  const homeOf = ({ id }: Field): string | undefined => place.shown.get(id)?.link
  const sets = [...new Set(others.map(homeOf).filter(Boolean))]
    .map((home) => others.filter((field) => homeOf(field) === home))
    // a single row is easier to read than a link
    .filter(({ length }) => length > 1)
  const links = [
    ...(others.length < fields.length ? [`[\`tx\`](${namedTypes.Transaction})`] : []),
    ...sets.map((set) => `${set.map(({ name }) => code(name)).join(', ')} (see ${homeOf(set[0]!)})`),
  ].join(', ')
  const order = optionOrder[place.heading] ?? []
  const rank = ({ name }: Field): number => [...order, name].indexOf(name)
  const own = others
    .filter((field) => !sets.flat().includes(field))
    .toSorted((a, b) => Number(b.isRequired) - Number(a.isRequired) || rank(a) - rank(b))
  if (own.length === 0) return [`${subject} takes ${links}.`]
  const rows = own.flatMap((field) => optionRows(field, field.name, place))
  return [
    `${subject} takes${links && ` ${links} and`}:`,
    table(['option', 'type', 'default', 'description'], rows),
  ]
}

function optionRows(field: Field, path: string, place: Place): string[][] {
  const { file, heading, shown, problems } = place
  const link = `[${code(heading)}](${file}#${headingSlug(heading)})`
  if (!shown.has(field.id)) shown.set(field.id, { link, path, summary: field.summary })
  const { summary } = shown.get(field.id)!
  const { description, byDefault = field.isRequired ? 'required' : 'none' } = splitDefault(summary)
  if (description === '') problems.push(`${heading}: ${path} has no description`)
  const other = otherDefault(field, byDefault)
  if (other !== undefined) problems.push(`${heading}: the default of ${path} is ${other}, not ${byDefault}`)
  // null usually means the same as leaving it out, and otherwise the description says so
  const types = field.types.filter((type) => type !== 'null' || /\bnull\b/i.test(description))
  const cells = [code(path), typeCell(types), byDefault.replaceAll(/(?<!`)\b(?:true|false)\b/g, code)]
  const [home, ...rest] = field.fields.map(({ id }) => shown.get(id))
  if (home !== undefined && rest.every(Boolean)) {
    const parent = code(home.path.replace(/\.\w+$/, '')) + (home.link === link ? '' : ` in ${home.link}`)
    return [[...cells, `${description} The object has the same fields as ${parent}.`]]
  }
  const nested = field.fields.flatMap((one) => optionRows(one, path + stepInto(field) + one.name, place))
  return [[...cells, description], ...nested]
}

function fieldRows(fields: Field[], place: Place): string[][] {
  return fields.map(({ name, types, summary }) => {
    if (summary === '') place.problems.push(`${place.heading}: ${name} has no description`)
    return [code(name), typeCell(types), summary]
  })
}

function stepInto({ types }: Field): string {
  if (types.includes('object')) return '.'
  return types.some((type) => type.startsWith('Record')) ? '.*.' : '[].'
}

function typeCell(types: string[]): string {
  return types
    .map((type) => (namedTypes[type] ? `[${code(type)}](${namedTypes[type]})` : code(type)))
    .join(' | ')
}
