// References within one document. No other file is opened, and nothing is fetched.
import { unescape } from 'node:querystring'
import type { JsonSchema } from '../../base/api/event-type.ts'
import { invalidInput } from '../../base/errors/millrace-error.ts'
import { isObject } from '../../base/json/is-object.ts'
import { mapSchema } from '../../base/json/map-schema.ts'

/** An object of a document. */
export type Part = Record<string, unknown>

/** An empty object stands for anything else. */
export function partOf(value: unknown): Part {
  return isObject(value) ? value : {}
}

/** The values on the way of a reference, from the document to the target. */
function wayOf(document: unknown, reference: string): unknown[] {
  const name = `the reference ${reference}`
  if (!reference.startsWith('#'))
    throw invalidInput(
      name,
      'leads out of the file, and is never fetched: run `npx @redocly/cli bundle openapi.yaml -o bundled.yaml`, and apply that file',
    )
  const way = [document]
  for (const segment of reference.split('/').slice(1)) {
    const key = unescape(segment).replaceAll('~1', '/').replaceAll('~0', '~')
    const owner = Object(way.at(-1)) as Part
    if (!Object.hasOwn(owner, key)) throw invalidInput(name, 'points to nothing in the file')
    way.push(owner[key])
  }
  return way
}

/** An object, and each one that its `$ref` leads to in turn. */
export function chainOf(document: unknown, value: unknown): Part[] {
  const chain = new Set([partOf(value)])
  for (const { $ref } of chain)
    if (typeof $ref === 'string' && !isAnchor($ref)) chain.add(partOf(wayOf(document, $ref).at(-1)))
  return [...chain]
}

/** The first schema on the way of its references that is more than a `$ref`; in a circle, the schema itself. */
export function targetOf(document: unknown, schema: unknown): Part {
  return chainOf(document, schema).find((one) => Object.keys(one).join() !== '$ref') ?? partOf(schema)
}

/** What a value that isn't a schema refers to, with the fields beside its `$ref`. */
export function resolved(document: unknown, value: unknown): Part {
  return Object.assign({}, ...chainOf(document, value).toReversed()) as Part
}

/** The schemas that all apply to one value. */
export function partsOf(document: unknown, schema: unknown): Part[] {
  const parts = new Set(chainOf(document, schema))
  for (const { allOf = [] } of parts)
    for (const part of [allOf].flat().flatMap((one) => chainOf(document, one))) parts.add(part)
  return [...parts]
}

export function fieldOf(parts: Part[], name: string): unknown[] {
  return parts.flatMap(({ properties }) => partOf(properties)[name] ?? [])
}

/** The alternatives in the `oneOf` or `anyOf` of these schemas. */
export function listedIn(parts: Part[]): unknown[] {
  return parts.flatMap(({ oneOf, anyOf }) => oneOf ?? anyOf ?? [])
}

/** The values that schemas allow for a field; undefined: any. A shared part may list more than a schema's own. */
export function valuesOf(document: unknown, parts: Part[], name: string): unknown[] | undefined {
  return fieldOf(parts, name)
    .flatMap((one) => partsOf(document, one))
    .map((one) => ('const' in one ? [one.const] : one.enum))
    .filter((values) => Array.isArray(values))
    .toSorted((a, b) => a.length - b.length)[0]
}

/**
 * A schema of a document that works on its own, in draft 2020-12. What it refers to is copied into its `$defs`.
 *
 * @param prepare changes the schema, and each one that it refers to, while references still point into the document
 */
export function ownSchema(
  document: unknown,
  given: unknown,
  prepare = (schema: Part, _isRoot: boolean): Part => schema,
): JsonSchema {
  const root = targetOf(document, given)
  const taken = new Set(Object.keys(partOf(root.$defs)))
  const names = new Map<unknown, string>()
  const prepared = prepare(root, true)
  const isRespelled = JSON.stringify(prepared) !== JSON.stringify(root)
  function moved(reference: string): string {
    const [way, segments] = [wayOf(document, reference), reference.split('/')]
    const inRoot = segments.slice(way.indexOf(root) + 1)
    // `prepare` may have wrapped the alternatives, so a target in one of them is copied, too
    const isDisplaced = isRespelled && inRoot.some((one) => one === 'oneOf' || one === 'anyOf')
    if (way.includes(root) && !isDisplaced) return ['#', ...inRoot].join('/')
    let name = segments.at(-1)!.replaceAll(/[^\w.-]/g, '_')
    while (taken.has(name)) name += '_'
    if (!names.has(way.at(-1))) names.set(way.at(-1), name)
    taken.add(names.get(way.at(-1))!)
    return `#/$defs/${names.get(way.at(-1))}`
  }
  const copy = (schema: unknown): Part =>
    mapSchema(schema as Part, (one) =>
      modern(typeof one.$ref === 'string' && !isAnchor(one.$ref) ? { ...one, $ref: moved(one.$ref) } : one),
    )
  const own = copy(prepared)
  const $defs = new Map(Object.entries(partOf(own.$defs)))
  // the loop adds to this map
  for (const [target, name] of names)
    $defs.set(name, copy(isObject(target) ? { ...prepare(target, false), $id: undefined } : target))
  return names.size === 0 ? own : { ...own, $defs: Object.fromEntries($defs) }
}

function isAnchor(reference: string): boolean {
  return /^#[^/]/.test(reference)
}

/** Respells the exclusive bounds of OpenAPI 3.0, and the tuples of draft 7, which Svix and AsyncAPI use. */
function modern(schema: Part): Part {
  const { items, additionalItems, ...rest } = schema
  const own: Part = Array.isArray(items) ? { ...rest, prefixItems: items, items: additionalItems } : schema
  for (const [flag, bound] of Object.entries({ exclusiveMinimum: 'minimum', exclusiveMaximum: 'maximum' })) {
    if (own[flag] === true) Object.assign(own, { [flag]: own[bound], [bound]: undefined })
    else if (own[flag] === false) delete own[flag]
  }
  return own
}
