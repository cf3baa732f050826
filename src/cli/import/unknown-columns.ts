// What a column that is no field of a webhook may mean.
import { findMisspelledTenant } from '../../base/errors/misspelled-tenant.ts'
import { isNullWord, truthOf } from './cells.ts'

/** A name in lower case, and without separators. */
export const plain = (name: string): string => name.toLowerCase().replace(/[-_\s\u200b]/g, '')

/** A value in such a column ends an endpoint. */
const removal = /^(?:is|date)?(?:soft)?(?:deleted|archived|removed|revoked|discarded)(?:at|on)?$/
const pause = /^(?:is)?(?:disabled|inactive|paused|suspended|deactivated)(?:at|on)?$/
/** Such a field chooses events even if it is a text instead of a list. */
const selection = /^(?:types|(?:event|topic|channel|filter|eventtype|filtertype)s?)$/

const lookalikes: [RegExp, string][] = [
  [/^(?:endpoint|webhook|hook|subscription|destination)(?:uu)?id$|^uuid$/, 'id'],
  [/secret|signing|token|hmac/, 'secret'],
  [/url|uri|endpoint$|target/, 'url'],
  [/format|^kind$/, 'format'],
  // before the types, because a list of unwanted ones must not become those
  [/exclude|except(?!ion$)|ignored|muted|channels/, 'filter'],
  [/type|event|trigger|topic|subscri(?:ptions|bed)|scopes/, 'types'],
  [/filter/, 'filter'],
  [pause, 'paused'],
  [/active|enabled|status|state/, 'active'],
]

/** What to do about unknown columns. A list that is ready to paste must not drop one that says who gets what. */
export function adviceFor(unknown: readonly string[], fields: readonly unknown[]): string {
  const hints = unknown.map((name) => {
    if (removal.test(plain(name))) return `"${name}" may mark rows that you have to leave out. `
    const field = meantBy(name)
    return field === undefined || fields.includes(field) ? '' : `"${name}" may have to become "${field}". `
  })
  const others = unknown.filter((_name, at) => hints[at] === '')
  return `${hints.join('')}Rename what you need, and pass the others in --ignore${others.length > 0 ? `: ${others.join(',')}` : ''}`
}

function meantBy(name: string): string | undefined {
  if (findMisspelledTenant({ [name]: '' }) !== undefined) return 'tenant'
  return (
    lookalikes.find(([pattern]) => pattern.test(plain(name)))?.[1] ??
    lookalikes.find(([, field]) => field.length > 3 && isTypoOf(field, plain(name)))?.[1]
  )
}

/** Whether the name begins like the field, and has at most one letter less and one letter more, in any order. */
function isTypoOf(field: string, name: string): boolean {
  const extra = [...field].reduce((rest, letter) => rest.replace(letter, ''), name).length
  return name[0] === field[0] && extra <= 1 && field.length - (name.length - extra) <= 1
}

/** Whether an unknown field with this value may keep events from its endpoint. */
export function mayNarrow(name: string, value: unknown): boolean {
  if (switchOf(name)?.(value)) return true
  // such as `lastEvent`, which says what has happened
  if (plain(name).startsWith('last')) return false
  if (typeof value === 'string') return value !== '' && selection.test(plain(name))
  if (typeof value !== 'object' || Object.keys(value ?? {}).length === 0) return false
  return plain(name).includes('channel') || ['types', 'filter'].includes(meantBy(name) ?? '')
}

/** For an ignored column: whether a cell of it says that its row gets no events. Undefined: no cell of it does. */
export function switchOf(name: string): ((cell: unknown) => boolean) | undefined {
  const textOf = (cell: unknown): string => String(cell ?? '').trim()
  if (removal.test(plain(name)) || pause.test(plain(name)))
    return (cell) => textOf(cell) !== '' && !isNullWord(textOf(cell)) && truthOf(textOf(cell)) !== false
  if (/^(?:is)?(?:active|enabled)$/.test(plain(name))) return (cell) => truthOf(textOf(cell)) === false
  if (/^(?:status|state)$/.test(plain(name)))
    return (cell) => removal.test(plain(textOf(cell))) || pause.test(plain(textOf(cell)))
  return undefined
}
