// Asks the compiler which fields each public call takes.
import { readFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import { API, SignatureKind, SymbolFlags, TypeFlags, type Checker, type Type } from 'typescript/unstable/sync'
import type { Fields, KnownArguments, KnownCalls } from '../../src/base/errors/unknown-options.ts'
import { alternativesOf } from '../reference/read-types.ts'
import { advice, checkedByServer, takesResults, unchecked } from './exceptions.ts'

export interface KnownOptions {
  /** By the entry that exports them, such as `millrace/client`. */
  functions: Record<string, Record<string, KnownArguments>>
  handles: Record<string, KnownCalls>
}

interface Reader {
  checker: Checker
  /** `Results` of subjects.ts. */
  results: Type
}

/** The calls of a store or a client that return a handle. */
const handleNames = /^(?!app\.).*\.(stream|consumer|queue|topic|lock|job)$/

const pathOf = (name: string): string => fileURLToPath(new URL(`../../${name}`, import.meta.url))

export function readOptions(): KnownOptions {
  const api = new API({ cwd: pathOf('.') })
  try {
    const config = pathOf('tsconfig.json')
    const { checker, program } = api.updateSnapshot({ openProjects: [config] }).getProject(config)!
    const exportsOf = (file: string) =>
      checker.getExportsOfModule(checker.getSymbolAtLocation(program.getSourceFile(pathOf(file))!)!)
    const paths: Record<string, [string]> = JSON.parse(readFileSync(config, 'utf8')).compilerOptions.paths
    const subject = (name: string): Type =>
      checker.getDeclaredTypeOfSymbol(
        exportsOf('scripts/known-options/subjects.ts').find((one) => one.name === name)!,
      )
    const reader = { checker, results: subject('Results') }
    const functions: KnownOptions['functions'] = {}
    for (const [entry, [file]] of Object.entries(paths))
      for (const exported of entry.startsWith('millrace') ? exportsOf(file) : []) {
        const known = argumentsOf(reader, checker.getTypeOfSymbol(exported)!, exported.name)
        if (known?.some((fields) => fields !== 1)) (functions[entry] ??= {})[exported.name] = known
      }
    const handles = callsOf(reader, subject('Handles'), '')
    return { functions, handles: handles as KnownOptions['handles'] }
  } finally {
    api.close()
  }
}

function callsOf(reader: Reader, handle: Type, prefix: string): KnownCalls {
  const { checker } = reader
  const calls: Record<string, KnownCalls[string]> = {}
  for (const member of checker.getPropertiesOfType(handle)) {
    const path = prefix + member.name
    if (!/^[a-z]/.test(member.name) || unchecked.test(path)) continue
    const type = checker.getNonNullableType(checker.getTypeOfSymbol(member)!)!
    const takes = argumentsOf(reader, type, path)
    if (takes === undefined) {
      const own = isForeign(type) || !isObject(type) ? {} : callsOf(reader, type, `${path}.`)
      if (Object.keys(own).length > 0) calls[member.name] = own
      continue
    }
    const result = checker.getReturnTypeOfSignature(
      checker.getSignaturesOfType(type, SignatureKind.Call)[0]!,
    )!
    if (checker.getPropertyOfType(result, 'then') !== undefined) calls[member.name] = takes
    else
      calls[member.name] = { '()': takes, ...(handleNames.test(path) && callsOf(reader, result, `${path}.`)) }
  }
  return calls
}

/** Each argument takes what any overload takes there. Undefined: it isn't a function. */
function argumentsOf(reader: Reader, type: Type, path: string): KnownArguments | undefined {
  const { checker } = reader
  const overloads = [SignatureKind.Call, SignatureKind.Construct].flatMap((kind) =>
    checker.getSignaturesOfType(type, kind),
  )
  if (overloads.length === 0) return undefined
  const positions: Type[][] = []
  for (const signature of overloads) {
    const parameters = signature.getParameters()
    const last = parameters.at(-1) && checker.getTypeOfSymbol(parameters.at(-1)!)!
    const rest = signature.hasRestParameter ? tupleLength(checker, last!) : 1
    for (let at = 0; at < parameters.length - 1 + rest; at++)
      (positions[at] ??= []).push(checker.getParameterType(signature, at)!)
  }
  return positions.map((types, at) => fieldsOf(reader, types, `${path}(${at})`))
}

function tupleLength(checker: Checker, rest: Type): number {
  const lengths = alternativesOf(checker, rest).map((one) =>
    checker.isTupleType(one) && one.isTypeReference() ? checker.getTypeArguments(one).length : 1,
  )
  return Math.max(0, ...lengths)
}

/** The fields of all these alternatives, or of their items. 1: there are none, or anything may be given. */
function fieldsOf(reader: Reader, types: readonly Type[], path: string): Fields | 1 {
  const { checker } = reader
  if (unchecked.test(path) || checkedByServer.has(path)) return 1
  const all = types.flatMap((type) => itemsOf(checker, type))
  const objects = all.filter((type) => isObject(type) && !isValue(checker, type))
  const isOpen =
    all.some(({ flags }) => flags & (TypeFlags.Unknown | TypeFlags.Any | TypeFlags.NonPrimitive)) ||
    objects.some(
      (type) => isForeign(type) || isHandle(checker, type) || checker.getIndexInfosOfType(type).length > 0,
    )
  if (objects.length === 0 || isOpen) return 1
  const byName = new Map<string, Type[]>()
  for (const member of objects.flatMap((type) => checker.getPropertiesOfType(type)))
    byName.set(member.name, [...(byName.get(member.name) ?? []), checker.getTypeOfSymbol(member)!])
  const fields: Record<string, Fields[string]> = {}
  for (const name of [...byName.keys()].toSorted()) {
    const own = byName.get(name)!
    // such as `tenant?: never`, which makes it a type error
    if (/^(__@|~)/.test(name) || own.every((type) => alternativesOf(checker, type).length === 0)) continue
    fields[name] = fieldsOf(reader, own, `${path}.${name}`)
  }
  if (Object.keys(fields).length === 0) return 1
  const isMixed = all.some((type) => !objects.includes(type) && !(type.flags & TypeFlags.Null))
  if (isMixed && !path.endsWith(')')) fields['|'] = 1
  for (const [pattern, result, ...signs] of takesResults) {
    if (!pattern.test(path)) continue
    const type = checker.getTypeOfSymbol(checker.getPropertyOfType(reader.results, result)!)!
    const others = checker.getPropertiesOfType(type).filter(({ name }) => !(name in fields))
    fields['='] = [signs.join(), ...others.map(({ name }) => name).toSorted()].join(' ')
  }
  return Object.assign(fields, ...advice.map(([pattern, instead]) => pattern.test(path) && instead))
}

/** @param lists those that it is an item of, as JSON's type contains itself */
function itemsOf(checker: Checker, type: Type, lists: readonly Type[] = []): Type[] {
  return alternativesOf(checker, type).flatMap((one) => {
    if (lists.includes(one)) return []
    const isList = checker.isArrayType(one) || checker.isTupleType(one)
    return isList ? itemsOf(checker, checker.getIndexInfosOfType(one)[0]!.valueType, [...lists, one]) : one
  })
}

function isObject(type: Type): boolean {
  return type.isIntersectionType() ? type.getTypes().every(isObject) : type.isObjectType()
}

/** A function or a date has no fields that could be mistaken for options. */
function isValue(checker: Checker, type: Type): boolean {
  return type.getSymbol()?.name === 'Date' || checker.getSignaturesOfType(type, SignatureKind.Call).length > 0
}

/** A class or an interface of the runtime, or of another package. */
function isForeign(type: Type): boolean {
  const symbol = type.getSymbol()
  return (
    symbol?.name.startsWith('__') === false &&
    symbol.declarations.some(({ path }) => !path.startsWith(pathOf('src')))
  )
}

/** It has to have a method, like a driver or a log, so it is an object with members of its own. */
function isHandle(checker: Checker, type: Type): boolean {
  return checker
    .getPropertiesOfType(type)
    .some(
      ({ flags, name }) =>
        /^(~standard|__@callable)/.test(name) ||
        (flags & SymbolFlags.Method && !(flags & SymbolFlags.Optional)),
    )
}
