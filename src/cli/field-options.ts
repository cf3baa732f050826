import type { Command } from 'commander'
import { hasNull, type Schema } from '../base/api/json-schema.ts'
import { json, list, numberOrNone, oneOf, pair, position, wholeNumber } from './options.ts'
import { usageError } from './usage-error.ts'

type Fields = Record<string, Schema>
type Parse = (text: string, previous: never) => unknown

/** Short forms of fields that are typed often. */
const short: Record<string, string> = { types: '-t, ', from: '-f, ' }

/** Adds an option for each field of a request body: `--max-attempts <n>` for `maxAttempts`. */
export function withFields(command: Command, fields: Fields): Command {
  for (const [name, schema] of Object.entries(fields)) {
    const [placeholder, parse] = schema.writeOnly ? secretFormOf(name, schema) : formOf(schema)
    const value = placeholder && ` <${placeholder}>`
    const flags = `${short[name] ?? ''}--${kebab(optionName(name, schema))}${value}`
    if (parse === undefined) command.option(flags, helpOf(schema))
    else command.option(flags, helpOf(schema), parse as (text: string, previous: unknown) => unknown)
  }
  return command
}

/** The request body from the options that {@link withFields} added. */
export function fieldsOf(flags: Record<string, unknown>, fields: Fields): object {
  const given = Object.entries(fields).map(([name, schema]) => {
    const value = flags[optionName(name, schema)]
    return [name, value === 'none' && hasNull(schema) ? null : value]
  })
  return Object.fromEntries(given.filter(([, value]) => value !== undefined))
}

/** An option that can be repeated has a singular name: `--header` for `headers`. */
function optionName(name: string, schema: Schema): string {
  return isMap(schema) ? name.replace(/s$/, '') : name
}

function isMap({ additionalProperties }: Schema): boolean {
  return typeof additionalProperties === 'object'
}

export function kebab(name: string): string {
  return name.replace(/[A-Z]/g, (letter) => `-${letter.toLowerCase()}`)
}

/** How the help names an option's value, and how the value is parsed. A switch has none. */
function formOf({ type, enum: choices, items, minimum = 0, maximum = 0, ...rest }: Schema): [string, Parse?] {
  if (rest.oneOf !== undefined) return ['position', position]
  if (choices !== undefined) return ['choice', oneOf(...(choices as string[]))]
  if (type === undefined) return ['json', json]
  if (type === 'boolean') return ['']
  if (type === 'integer') return ['n', wholeNumber(minimum, maximum)]
  if (hasNull({ type })) return ['n|none', numberOrNone(minimum, maximum)]
  if (type === 'object') return isMap(rest) ? ['name=value', pair] : ['json', json]
  if (items?.oneOf !== undefined)
    return ['list', (text, previous) => [...(previous ?? []), ...list(text, undefined).map(numberOrWord)]]
  if (items?.type !== 'integer') return type === 'array' ? ['list', list] : ['text']
  const number = wholeNumber(items.minimum ?? 0, items.maximum ?? 0)
  return ['list', (text, previous) => [...(previous ?? []), ...list(text, undefined).map(number)]]
}

function numberOrWord(text: string): number | string {
  return /^\d+$/.test(text) ? Number(text) : text
}

/** Commander's own error would print the value. */
function secretFormOf(name: string, schema: Schema): [string, Parse] {
  const [placeholder, parse]: [string, Parse] = isMap(schema) ? ['name=value', pair] : ['json', json]
  const parseQuietly: Parse = (text, previous) => {
    try {
      return parse(text, previous)
    } catch {
      throw usageError(`--${kebab(optionName(name, schema))} must be <${placeholder}>`)
    }
  }
  return [placeholder, parseQuietly]
}

/** `attempts before an event is dead, 1 to 50 (default: 10)` */
function helpOf({ description = '', enum: choices, minimum, maximum, default: preset }: Schema): string {
  const range = minimum === undefined ? (choices ?? []).join(', ') : `${minimum} to ${maximum}`
  const known = typeof preset === 'string' || typeof preset === 'number' ? ` (default: ${preset})` : ''
  return `${description}${range && `: ${range}`}${known}`
}
