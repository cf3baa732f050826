import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import {
  API,
  SignatureKind,
  SymbolFlags,
  TypeFlags,
  type Checker,
  type Signature,
  type Symbol as TypeSymbol,
  type Type,
} from 'typescript/unstable/sync'
import { otherValues, type Item, type Surface } from './surface.ts'

/** Large types that many calls take or return. Their members are listed once, as `shared`. */
const shared = new Set([
  ...['App', 'ClaimedWebhook', 'Db', 'Delivery', 'Forwarder', 'Metrics'],
  ...['MillraceError', 'Notifier', 'Sealer', 'Sender', 'Webhook'],
  ...['KnexClient', 'KyselyClient', 'PostgresJsClient', 'PrismaClient', 'Prisma8Client'],
])
/** The ends of paths that programs only pass on. What is below them is not public. */
const opaque =
  /(createEdge\(1\)\.api| App\.store|\.tx|\.tables|\.shared|\.workRoutes|\.mcpRoutes| mcpRoutes\(\))$/
/** Types of the platform whose first argument is what a program works with. */
const containers = /^(Readonly)?(Array|Set)$|^(Async)?(Iterable|Iterator|IterableIterator|Generator)$/

interface Walk {
  checker: Checker
  surface: Surface
  /** The paths that releases have promised. */
  promised: ReadonlySet<string>
  /** What each type consists of, by its id: every question to the compiler is a round trip. */
  shapes: Map<number, Shape>
}

/** A type that is no union. */
interface Shape {
  kind: string
  /** The types below it, by the step that leads there: `.field`, `[]`, `(0)` for a parameter, `()` for a result. */
  parts: Map<string, Type[]>
  /** The steps to members that are marked `@internal`. */
  internal?: ReadonlySet<string>
  /** Set if its parts are listed under this name. */
  sharedAs?: string
}

interface Place {
  path: string
  isInput: boolean
  parent?: string | undefined
  /** Whether the way here passes a member that is marked `@internal`. */
  isInternal?: boolean
  /** The shapes on the way here, so that recursive types end. */
  above: readonly Shape[]
}

/**
 * What the subpaths of the package in a folder export. Members are named by the way that a program gets to them, so
 * the names of internal types don't matter, except for the shared ones.
 *
 * @param promised members that are marked `@internal` are left out with all below them, except for these paths
 */
export function librarySurface(root: string, promised: ReadonlySet<string>): Surface {
  const api = new API({ cwd: root })
  try {
    const config = join(root, 'tsconfig.build.json')
    const { checker, program } = api.updateSnapshot({ openProjects: [config] }).getProject(config)!
    const walk: Walk = { checker, surface: new Map(), promised, shapes: new Map() }
    for (const [subpath, file] of entryFiles(root)) {
      const module = checker.getSymbolAtLocation(program.getSourceFile(file)!)!
      for (const symbol of checker.getExportsOfModule(module)) addExport(walk, subpath, symbol)
    }
    return walk.surface
  } finally {
    api.close()
  }
}

function entryFiles(root: string): [subpath: string, file: string][] {
  const { name, exports } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8')) as {
    name: string
    exports: Record<string, { types?: string }>
  }
  return Object.entries(exports).flatMap(([subpath, { types }]) =>
    types === undefined ? [] : [[name + subpath.slice(1), join(root, types.replace(/dist\/(.+)\.d/, '$1'))]],
  )
}

function addExport(walk: Walk, subpath: string, exported: TypeSymbol): void {
  const { checker, surface } = walk
  const symbol = exported.flags & SymbolFlags.Alias ? checker.getAliasedSymbol(exported) : exported
  if (symbol.flags & SymbolFlags.Type)
    surface.set(`${subpath} type ${exported.name}`, { kinds: [], isInput: false })
  if (symbol.flags & SymbolFlags.Value)
    add(walk, [checker.getTypeOfSymbol(symbol)!], {
      path: `${subpath} ${exported.name}`,
      isInput: false,
      above: [],
    })
}

function add(walk: Walk, types: readonly Type[], place: Place): void {
  const { path, isInput, parent, above } = place
  const shapes = types
    .flatMap((type) => alternativesOf(walk.checker, type))
    .map((type) => shapeOf(walk, type))
  const item = { kinds: shapes.map(({ kind }) => kind), isInput, parent }
  if (place.isInternal && !walk.promised.has(path) && !asksMore(walk, item)) return
  walk.surface.set(path, item)
  if (opaque.test(path)) return
  for (const shape of shapes) if (shape.sharedAs !== undefined) addShared(walk, shape)
  addParts(
    walk,
    shapes.filter((shape) => shape.sharedAs === undefined && !above.includes(shape)),
    place,
  )
}

/** A tag can't hide an option that the callers of a promised function would have to pass. */
function asksMore({ promised }: Walk, { kinds, isInput, parent = '' }: Item): boolean {
  return isInput && promised.has(parent) && !kinds.includes('undefined')
}

function addShared(walk: Walk, shape: Shape): void {
  const path = `shared ${shape.sharedAs}`
  if (walk.surface.has(path)) return
  walk.surface.set(path, { kinds: [], isInput: false })
  addParts(walk, [shape], { path, isInput: false, above: [] })
}

/** A field that only some alternatives of a union have counts as optional. */
function addParts(walk: Walk, shapes: readonly Shape[], { path, isInput, isInternal, above }: Place): void {
  for (const step of new Set(shapes.flatMap(({ parts }) => [...parts.keys()]))) {
    const isParameter = /^\(\d/.test(step)
    const isField = step.startsWith('.')
    const types = shapes.flatMap(
      ({ kind, parts }) =>
        parts.get(step) ?? (isField && kind === 'object' ? [walk.checker.getUndefinedType()] : []),
    )
    const parent = isField || isParameter ? path : undefined
    const owners = shapes.filter(({ parts }) => parts.has(step))
    add(walk, types, {
      path: path + step,
      isInput: isInput !== isParameter,
      parent,
      isInternal: isInternal === true || owners.every(({ internal }) => internal?.has(step)),
      above: [...above, ...shapes],
    })
    // if a program may choose among several forms of a callback, another form takes nothing away from it
    if (isInput && isParameter && new Set(owners).size > 1)
      Object.assign(walk.surface.get(path + step) ?? {}, { isInput, parent: undefined })
  }
}

/** A type parameter stands for what it may be. */
function alternativesOf(checker: Checker, type: Type): readonly Type[] {
  if (type.isUnionType()) return type.getTypes().flatMap((one) => alternativesOf(checker, one))
  if (!(type.flags & TypeFlags.InstantiableNonPrimitive)) return [type]
  return alternativesOf(checker, checker.getBaseConstraintOfType(type) ?? checker.getUnknownType())
}

function shapeOf(walk: Walk, type: Type): Shape {
  const shape = walk.shapes.get(type.id) ?? readShape(walk.checker, type)
  walk.shapes.set(type.id, shape)
  return shape
}

function readShape(checker: Checker, type: Type): Shape {
  if (type.isObjectType() || type.isIntersectionType()) return objectShape(checker, type)
  return { kind: kindOf(checker, type), parts: new Map() }
}

function kindOf(checker: Checker, type: Type): string {
  if (type.isStringLiteralType()) return JSON.stringify(type.value)
  if (type.flags & TypeFlags.Any) return 'unknown'
  return checker.typeToString(checker.getBaseTypeOfLiteralType(type) ?? type)
}

function objectShape(checker: Checker, type: Type): Shape {
  const members = type.isIntersectionType() ? type.getTypes() : [type]
  const primitive = members.find(({ flags }) => flags & TypeFlags.Primitive)
  if (primitive !== undefined && checker.typeToString(type) === 'string & {}')
    return { kind: otherValues, parts: new Map() }
  if (primitive !== undefined) return { kind: kindOf(checker, primitive), parts: new Map() }
  const name = (type.getAliasSymbol() ?? type.getSymbol())?.name ?? ''
  const foreign = members.map((member) => member.getSymbol()).find(isForeignType)?.name
  const given = type.isTypeReference() ? [...checker.getTypeArguments(type)] : []
  if (foreign === 'Promise') return { kind: foreign, parts: new Map([['<>', given.slice(0, 1)]]) }
  if (containers.test(foreign ?? ''))
    return { kind: foreign!.replace('Readonly', ''), parts: new Map([['[]', given.slice(0, 1)]]) }
  if (checker.isArrayLikeType(type)) return { kind: 'Array', parts: new Map([['[]', given]]) }
  const calls = foreign === undefined ? callParts(checker, type) : []
  const fields = checker
    .getPropertiesOfType(type)
    .filter((field) => !isForeign(field) && !/#|^prototype$/.test(field.name))
  const parts = new Map([...calls, ...fieldParts(checker, type, fields)])
  const internal = new Set(fields.filter((field) => hasInternalTag(checker, field)).map(stepTo))
  if (calls.length > 0) return { kind: 'function', parts, internal }
  // Drizzle's transaction is one of its databases
  return {
    kind: foreign?.replace('PgTransaction', 'PgDatabase') ?? 'object',
    parts,
    internal,
    ...(shared.has(name) && { sharedAs: name }),
  }
}

function isForeignType(symbol: TypeSymbol | undefined): boolean {
  return symbol !== undefined && !symbol.name.startsWith('__') && isForeign(symbol)
}

function isForeign({ declarations }: TypeSymbol): boolean {
  return declarations.some(({ path }) => path.includes('/node_modules/'))
}

function hasInternalTag(checker: Checker, field: TypeSymbol): boolean {
  return checker.getJsDocTagsOfSymbol(field).some(({ name }) => name === 'internal')
}

function stepTo(field: TypeSymbol): string {
  return `.${field.name.replace(/^__(@\w+)@\d+$/, '$1')}`
}

function fieldParts(checker: Checker, type: Type, fields: readonly TypeSymbol[]): [string, Type[]][] {
  const parts = fields.map((field): [string, Type[]] => [
    stepTo(field),
    [
      checker.getTypeOfSymbol(field)!,
      ...(field.flags & SymbolFlags.Optional ? [checker.getUndefinedType()] : []),
    ],
  ])
  const values = checker.getIndexInfosOfType(type).map(({ valueType }) => valueType)
  return values.length === 0 ? parts : [...parts, ['[]', values]]
}

/** A rest parameter that is a tuple stands for its items. */
function parameterCount(checker: Checker, signature: Signature): number {
  const parameters = signature.getParameters()
  if (!signature.hasRestParameter) return parameters.length
  const lengths = alternativesOf(checker, checker.getTypeOfSymbol(parameters.at(-1)!)!).map((rest) =>
    rest.isTypeReference() ? checker.getTypeArguments(rest).length : 1,
  )
  return parameters.length - 1 + Math.max(1, ...lengths)
}

/** A program only gets this overload by passing `dryRun`. */
function isDryRun(checker: Checker, signature: Signature): boolean {
  return signature
    .getParameters()
    .some((_, at) =>
      checker
        .getPropertiesOfType(checker.getParameterType(signature, at)!)
        .some(({ name, flags }) => name === 'dryRun' && !(flags & SymbolFlags.Optional)),
    )
}

/** Overloads are merged. The result of a dry run is listed apart, because no other call can get it. */
function callParts(checker: Checker, type: Type): [string, Type[]][] {
  const signatures = [SignatureKind.Call, SignatureKind.Construct].flatMap((kind) =>
    checker.getSignaturesOfType(type, kind),
  )
  if (signatures.length === 0) return []
  const length = Math.max(...signatures.map((one) => parameterCount(checker, one)))
  const parameters = Array.from({ length }, (_, at): [string, Type[]] => [
    `(${at})`,
    signatures.map((one) =>
      at < parameterCount(checker, one) ? checker.getParameterType(one, at)! : checker.getUndefinedType(),
    ),
  ])
  const results = new Map<string, Type[]>()
  for (const one of signatures) {
    const step = signatures.length > 1 && isDryRun(checker, one) ? '(dryRun)' : '()'
    results.set(step, [...(results.get(step) ?? []), checker.getReturnTypeOfSignature(one)!])
  }
  return [...parameters, ...results]
}
