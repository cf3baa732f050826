// The rows of a table in a JSON file.
import { invalidInput } from '../../base/errors/millrace-error.ts'
import { isObject } from '../../base/json/is-object.ts'
import { objectSlices } from '../../base/json/slices.ts'
import { toList } from '../files/conversions.ts'
import { placeName, type Entry } from '../files/entries.ts'
import { columnsOf, type Columns } from './columns.ts'
import type { ForeignEndpoint } from './endpoints.ts'
import type { ImportFlags } from './importer.ts'
import { readTableRow, unreadable } from './table-rows.ts'

/** Without these fields, an endpoint gets more events. Some tools leave a field out where it is NULL. */
const limiting = { types: 'all types', active: 'events' }

/** Returns a function that reads the rows of one file, in their order. */
export function createJsonRows(flags: ImportFlags): (value: unknown, entry: Entry) => ForeignEndpoint {
  let last: { key: string; columns: Columns } | undefined
  const gapsIn = createGaps()
  return (value, entry) => {
    if (!isObject(value)) return unreadable('it must be a JSON object')
    const names = Object.keys(value)
    const key = JSON.stringify(names)
    if (key !== last?.key) {
      const conversion = !names.some((name) => /^url$/i.test(name)) && toList(value)
      if (conversion) throw invalidInput(placeName(entry), `is not a row${conversion}`)
      last = { key, columns: columnsOf(names, flags.ignore ?? [], entry.line) }
    }
    const { fields } = last.columns
    const texts = objectSlices(entry.text, placeName(entry))
    const warnings = gapsIn(fields)
    for (const [at, field] of fields.entries()) {
      if (field === null || field === 'description') continue
      const text = texts.get(names[at]!)!
      const problem = problemIn(field, text)
      if (problem) return unreadable(`${field} ${problem}`)
      if (/\\\\(?:\\\\|[/bfnrtu])/.test(text))
        warnings.push(`${field} has an escaped backslash: check that Postgres's COPY hasn't doubled it`)
    }
    const cells = names.map((name) => {
      const cell = value[name]
      if (typeof cell !== 'number') return cell
      // JSON.parse rounds long ids
      return Number.isSafeInteger(cell) ? String(cell) : texts.get(name)
    })
    const endpoint = readTableRow({ ...last.columns.read(cells), separator: null }, flags)
    endpoint.warnings.push(...warnings)
    return endpoint
  }
}

/** @param text the field's value, as the file has it */
function problemIn(field: string, text: string): string | false {
  if (/^\{\s*"\$(?:oid|number[A-Z]\w+|binary|uuid)"/.test(text))
    return "is in MongoDB's Extended JSON: export it as a string, with $toString"
  const isInexact = /^-?\d/.test(text) && !/^-?\d+(?:\.0+)?$/.test(text)
  return (
    isInexact &&
    (field === 'tenant' || field === 'secret') &&
    'is a number with a fraction or an exponent, so it may be rounded: export it as text'
  )
}

/** Returns a function that warns of limiting fields that some rows have and others lack. */
function createGaps(): (fields: Columns['fields']) => string[] {
  const [had, lacked] = [new Set<string>(), new Set<string>()]
  return (fields) =>
    Object.entries(limiting).flatMap(([field, events]) => {
      const has = fields.includes(field)
      const isFirst = has && !had.has(field)
      ;(has ? had : lacked).add(field)
      if (isFirst && lacked.has(field)) return `earlier lines have no "${field}", so they get ${events}`
      return !has && had.has(field) ? `it has no "${field}", unlike earlier lines, so it gets ${events}` : []
    })
}
