// Zod's JSON Schema describes the declared type, and refuses some values that Zod accepts or returns. This file removes
// those rules. It reads `_zod`, which Zod provides for libraries.

type Json = Record<string, unknown>

interface Zod {
  _zod: {
    def: Definition
    run(parsed: Parsed, context: object): Parsed | Promise<Parsed>
  }
}

interface Parsed {
  value: unknown
  issues: unknown[]
}

interface Definition {
  type?: string
  check?: string
  checks?: Zod[]
  coerce?: boolean
  pattern?: RegExp
  tx?: (value: unknown) => unknown
  discriminator?: string
  shape?: Record<string, Zod>
  options?: Zod[]
  innerType?: Zod
  element?: Zod
  in?: Zod
  out?: Zod
}

const remarks = ['id', 'title', 'description', 'default', 'examples', 'deprecated']

/** Zod's `override` for one form of a schema. Zod calls it for each part, the inner ones first. */
export function loosenZod(form: 'input' | 'output'): (part: { zodSchema: Zod; jsonSchema: Json }) => void {
  return ({ zodSchema, jsonSchema: json }) => {
    const { def } = zodSchema._zod
    if (form === 'input' && takesAnyType(def)) return keepOnly(json, remarks)
    loosenChecks(def, json)
    if (def.shape && Array.isArray(json.required))
      json.required = json.required.filter((name: string) => !mayBeUndefined(def.shape![name]))
    // JSON has null for an undefined item
    if (def.element && mayBeUndefined(def.element) && (json.items as Json | undefined)?.type)
      json.items = { anyOf: [json.items, { type: 'null' }] }
    // alternatives that Zod tells apart, such as by a refinement, can look alike here
    if (def.options && json.oneOf && def.discriminator === undefined) {
      json.anyOf = json.oneOf
      delete json.oneOf
    }
  }
}

/** `z.coerce`, `.catch()`, `z.success` and `z.preprocess` */
function takesAnyType({ coerce, type, in: first }: Definition): boolean {
  return coerce === true || type === 'catch' || type === 'success' || first?._zod.def.type === 'transform'
}

function loosenChecks(def: Definition, json: Json): void {
  const checks = [def, ...(def.checks ?? []).map((check) => check._zod.def)]
  const last = checks.findLastIndex(({ check }) => check === 'overwrite')
  // after `.trim()` and the like, a check holds for the value before or after the change, but not for both
  if (last >= 0) {
    const isFilled =
      Number(json.minLength) > 0 && checks.slice(1, last + 1).every(({ tx }) => tx?.('') === '')
    keepOnly(json, ['type', 'items', 'properties', ...remarks])
    if (isFilled) json.minLength = 1
  }
  const written = new Set([json, ...((json.allOf ?? []) as Json[])].map(({ pattern }) => pattern))
  // JSON Schema has no flags. Newer versions of Zod rewrite most patterns that have `i`.
  const hasLostFlag = ({ flags, source }: RegExp): boolean =>
    /[msv]/.test(flags) || (flags.includes('i') && written.has(source))
  if (checks.some(({ pattern }) => pattern && hasLostFlag(pattern)))
    keepOnly(json, ['type', 'minLength', 'maxLength', ...remarks])
}

/** Zod then accepts an object without the field, or returns one whose JSON lacks it. */
function mayBeUndefined(schema: Zod | undefined): boolean {
  if (schema === undefined) return false
  const { type = '', options = [], innerType, out } = schema._zod.def
  if (['any', 'unknown', 'undefined', 'void', 'optional'].includes(type)) return true
  if (takesAnyType(schema._zod.def)) return acceptsUndefined(schema)
  return type !== 'nonoptional' && type !== 'default' && [...options, innerType, out].some(mayBeUndefined)
}

/** Tries it, since only a conversion itself knows. One that answers later may accept it. */
function acceptsUndefined(schema: Zod): boolean {
  try {
    const parsed = schema._zod.run({ value: undefined, issues: [] }, { async: true })
    if (!(parsed instanceof Promise)) return parsed.issues.length === 0
    parsed.catch(() => {})
    return true
  } catch {
    return false
  }
}

function keepOnly(json: Json, keywords: string[]): void {
  for (const keyword of Object.keys(json)) if (!keywords.includes(keyword)) delete json[keyword]
}
