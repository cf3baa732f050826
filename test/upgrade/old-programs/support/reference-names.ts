// Reads the names out of the reference, without their descriptions, so that rewording changes nothing.
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'

/** A call, route, command, option, field, setting or error code. */
export interface Name {
  name: string
  /** The call, route or command that takes it. */
  of?: string
  /** The page or response object that lists it, if no call takes it. */
  in?: string
}

/** The text of each page, by its file's name. */
export type Pages = Record<string, string>

/** Reads the generated pages and the settings of the manual in a folder. */
export function readReference(root: string): Pages {
  const folder = join(root, 'docs/reference')
  const pages = readdirSync(folder).map((file) => [file, readFileSync(join(folder, file), 'utf8')] as const)
  return Object.fromEntries(
    pages.filter(([file, text]) => /^(errors|settings)\.md$/.test(file) || /^<!-- Generated /m.test(text)),
  )
}

/** The names that only the earlier pages have. A call that is gone stands for its options too. */
export function namesGone(earlier: Pages, today: Pages): Name[] {
  const kept = namesOf(today)
  const gone = [...namesOf(earlier)].filter(([key]) => !kept.has(key)).map(([, name]) => name)
  return gone.filter(({ of }) => of === undefined || kept.has(keyOf({ name: of })))
}

const keyOf = (name: Name): string => `${name.of} ${name.in} ${name.name}`

function namesOf(pages: Pages): Map<string, Name> {
  const names = Object.entries(pages).flatMap(([file, text]) =>
    text.split(/^(?=#+ )/m).flatMap((section) => namesInSection(section, file)),
  )
  return new Map(names.map((name) => [keyOf(name), name]))
}

function namesInSection(section: string, file: string): Name[] {
  if (section.startsWith('## Response objects')) return responseFields(section)
  const call = /^### ([a-z][\w.]*|[A-Z]+ \/.*|millrace .*)$/m.exec(section)?.[1]
  const listed = file === 'settings.md' ? listedIn(section).filter(isSetting) : listedIn(section)
  if (call === undefined) return listed.map((name) => ({ name, in: file }))
  const returned = quoted(/^- \*\*Returns\*\*(.*?)(?:\. |$)/m.exec(section)?.[1] ?? '')
  return [
    { name: call },
    // only the first call with a nested option shows its fields
    ...listed.map((name) => (/^\w.*\./.test(name) ? { name, in: 'an option' } : { name, of: call })),
    ...returned.map((name) => ({ name, in: 'a response' })),
  ]
}

/** The page's other tables are about addresses and files. */
const isSetting = (name: string): boolean => /^[A-Z][A-Z_\d]+$/.test(name)

/** An option has a row of its own, or is in a list that refers to another call. */
function listedIn(section: string): string[] {
  const rows = section.match(/^\| `[^|]*/gm) ?? []
  const lists = section.match(/(?<=^(?:(?:Each of )?`\w+` takes|It also takes these options of)).*/gm) ?? []
  return [...rows, ...lists].flatMap((text) => quoted(text.replaceAll(/\(see \[.*?\]/g, '')))
}

/** A command's option can have two names, as in `-t, --type`. */
function quoted(text: string): string[] {
  return Array.from(text.matchAll(/`([^`]+)`/g), ([, names]) => names!.split(', ')).flat()
}

/** A response that grows moves from its route to this table, so each field also counts as one of any response. */
function responseFields(section: string): Name[] {
  return [...section.matchAll(/^\| ([A-Z]\w*) \| (.*) \|$/gm)].flatMap(([, object, fields]) =>
    fields!.split(', ').flatMap((name) => [object!, 'a response'].map((place) => ({ name, in: place }))),
  )
}
