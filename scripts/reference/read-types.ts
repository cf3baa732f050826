// Asks the compiler for the calls and fields of subjects.ts, with their comments.
import { fileURLToPath } from 'node:url'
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
import { parseComment, type Comment } from './comment.ts'
import { namedTypes } from './pages.ts'

export interface Field {
  name: string
  /** Where it is declared. Calls that share an option have the same id for it. */
  id: string
  /** The interface that declares it. */
  owner: string
  /** The alternatives of its type. */
  types: string[]
  isRequired: boolean
  summary: string
  fields: Field[]
}

export interface Call {
  comment: Comment
  /** The parameters of each overload, such as `id, options?`. */
  forms: string[]
  /** The parameters that are objects or lists of objects, unless a `@param` explains the whole. */
  parameters: { name: string; isList: boolean; fields: Field[] }[]
}

export interface Subjects {
  calls: Map<string, Call>
  shapes: Map<string, Field>
}

/** Fields whose type has no short name. `tx` and `db` take the objects of any ORM. */
const typeLabels: Record<string, string> = { tx: 'Transaction', db: 'object', log: 'JobLog' }

const beside = (name: string): string => fileURLToPath(new URL(name, import.meta.url))

export function readSubjects(): Subjects {
  const api = new API({ cwd: beside('.') })
  try {
    const config = beside('tsconfig.json')
    const { checker, program } = api.updateSnapshot({ openProjects: [config] }).getProject(config)!
    const module = checker.getSymbolAtLocation(program.getSourceFile(beside('subjects.ts'))!)!
    const exported = (name: string): Type =>
      checker.getDeclaredTypeOfSymbol(checker.getMemberInModuleExports(module, name)!)
    const methods = checker
      .getPropertiesOfType(exported('Handles'))
      .flatMap((handle) => callsOf(checker, checker.getTypeOfSymbol(handle)!, `${handle.name}.`))
    return {
      calls: new Map([...methods, ...callsOf(checker, exported('Functions'), '')]),
      shapes: new Map(fieldsOf(checker, [exported('Shapes')]).map((shape) => [shape.name, shape])),
    }
  } finally {
    api.close()
  }
}

function callsOf(checker: Checker, handle: Type, prefix: string): [string, Call][] {
  return checker.getPropertiesOfType(handle).flatMap((member): [string, Call][] => {
    const type = checker.getTypeOfSymbol(member)!
    const overloads = signaturesOf(checker, type).map((one) => parametersOf(checker, one))
    if (overloads.length === 0) return []
    // a function that a module only passes on has its comment where it is declared
    const comments = declarationsOf(prefix === '' ? type.getSymbol()! : member).map((one) => one.comment)
    const comment = comments.find(({ example }) => example !== '') ?? comments[0]!
    if (comment.isHidden) return []
    const parameters = byName(overloads.flat()).flatMap(([name, same]) => {
      const types = same.flatMap((one) => alternativesOf(checker, one.type))
      // such as a run's id or `{ dedupeKey }`
      const isPlain = types.some((one) => plainText(checker, one) !== undefined)
      const fields = isPlain || comment.params.has(name) ? [] : fieldsOf(checker, types)
      return fields.length === 0 ? [] : { name, fields, isList: checker.isArrayType(types[0]!) }
    })
    const written = new Set(overloads.map((all) => all.map(({ label }) => label).join(', ')))
    const forms = [...written].filter((form) => !written.has(`${form}?`))
    return [[prefix + member.name, { comment, forms, parameters }]]
  })
}

function parametersOf(checker: Checker, signature: Signature): { name: string; label: string; type: Type }[] {
  const labels = signature.getParameters().flatMap(({ name, declarations }) => {
    const source = declarations[0]!.resolve()!.getText()
    // it only chooses the overload: see src/base/errors/overloads.ts
    if (name === 'none') return []
    if (!source.startsWith('...')) return /^\w+\?|^.* = /.test(source) ? `${name}?` : name
    return /\[\w+: .*\]/.exec(source)?.[0].match(/\w+\??(?=:)/g) ?? `...${name}`
  })
  return labels.map((label, at) => ({
    name: label.replace('?', ''),
    label,
    type: checker.getParameterType(signature, at)!,
  }))
}

/** The fields of all these alternatives, or of their items. */
function fieldsOf(checker: Checker, types: readonly Type[]): Field[] {
  const members = types
    .flatMap((type) => membersOf(checker, type))
    .filter(({ flags, name }) => !(flags & SymbolFlags.Method) && !name.startsWith('~'))
  const fields = byName(members).flatMap(([name, same]) => {
    const declarations = same.flatMap(declarationsOf)
    const { id, owner, comment } = declarations.find((one) => one.comment.summary !== '') ?? declarations[0]!
    if (comment.isHidden) return []
    const own = [...new Set(same.flatMap((one) => alternativesOf(checker, checker.getTypeOfSymbol(one)!)))]
    const label = typeLabels[name]
    return {
      name,
      id,
      owner,
      types: label ? [label] : textsOf(checker, own),
      isRequired: same.every(({ flags }) => !(flags & SymbolFlags.Optional)),
      summary: comment.summary,
      fields: label ? [] : fieldsOf(checker, own),
    }
  })
  // the compiler's own order mixes inherited fields with the others
  return fields.toSorted((a, b) => a.id.localeCompare(b.id, 'en', { numeric: true }))
}

function membersOf(checker: Checker, type: Type): readonly TypeSymbol[] {
  if (plainText(checker, type) !== undefined) return []
  const items = itemsOf(checker, type)
  return items?.flatMap((item) => membersOf(checker, item)) ?? checker.getPropertiesOfType(type)
}

function textsOf(checker: Checker, types: readonly Type[]): string[] {
  const texts = types.map((type) => plainText(checker, type) ?? objectText(checker, type))
  if (texts.includes('unknown')) return ['unknown']
  return [...new Set(texts)]
    .filter((text) => !(text.startsWith("'") && texts.includes('string')))
    .toSorted((a, b) => Number(a === 'null') - Number(b === 'null'))
}

function objectText(checker: Checker, type: Type): string {
  const items = itemsOf(checker, type)
  if (items === undefined) return 'object'
  const item = textsOf(checker, items).join(' | ')
  if (!checker.isArrayType(type)) return `Record<string, ${item}>`
  return item.includes(' | ') ? `(${item})[]` : `${item}[]`
}

/** The text of a type that the reference doesn't look into. */
function plainText(checker: Checker, type: Type): string | undefined {
  if (type.isIntersectionType())
    return type
      .getTypes()
      .filter(({ flags }) => !(flags & TypeFlags.InstantiableNonPrimitive))
      .map((part) => plainText(checker, part))
      .find(Boolean)
  if (type.isBooleanLiteralType()) return 'boolean'
  if (!type.isObjectType()) return checker.typeToString(type).replaceAll('"', "'")
  const name = (type.getAliasSymbol() ?? type.getSymbol())?.name ?? ''
  const isForeign = type.getSymbol()?.declarations.some(({ path }) => path.includes('/node_modules/'))
  const isClass = isForeign && type.getSymbol()?.name === name && !/^__|^(Readonly)?Array$/.test(name)
  if (isClass || name in namedTypes) return name
  return signaturesOf(checker, type).length > 0 ? 'function' : undefined
}

/** What a list or a record holds. */
function itemsOf(checker: Checker, type: Type): Type[] | undefined {
  const [index] = checker.getIndexInfosOfType(type)
  return index && alternativesOf(checker, index.valueType)
}

/** A type parameter stands for what it may be. */
export function alternativesOf(checker: Checker, type: Type): Type[] {
  if (type.isUnionType()) return type.getTypes().flatMap((one) => alternativesOf(checker, one))
  if (type.flags & (TypeFlags.Undefined | TypeFlags.Never)) return []
  if (!(type.flags & (TypeFlags.Instantiable | TypeFlags.Intersection))) return [type]
  const constraint = checker.getBaseConstraintOfType(type) ?? checker.getUnknownType()
  return constraint.id === type.id ? [type] : alternativesOf(checker, constraint)
}

function signaturesOf(checker: Checker, type: Type): readonly Signature[] {
  return checker.getSignaturesOfType(type, SignatureKind.Call)
}

function declarationsOf({ declarations }: TypeSymbol): { id: string; owner: string; comment: Comment }[] {
  return declarations.map((handle) => {
    const node = handle.resolve()!
    return {
      id: `${handle.path}:${handle.index}`,
      owner: /^(?:export )?interface (\w+)/.exec(node.parent.getText())?.[1] ?? '',
      comment: parseComment(/^\s*(\/\*\*[^]*?\*\/)/.exec(node.getFullText())?.[1]),
    }
  })
}

function byName<Item extends { name: string }>(items: readonly Item[]): [string, Item[]][] {
  const names = new Set(items.map(({ name }) => name))
  return Array.from(names, (name) => [name, items.filter((item) => item.name === name)])
}
