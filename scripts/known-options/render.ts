import type { KnownOptions } from './read-options.ts'

type Node = 1 | string | object

const head = `// Generated from the types of the public calls by \`npm run docs:code\`. Don't edit it: see scripts/known-options.
import type { Fields, KnownArguments, KnownCalls } from './unknown-options.ts'
`

/** The text of src/base/errors/known-options.ts. What occurs several times is written once, which keeps bundles small. */
export function renderOptions({ functions, handles }: KnownOptions): string {
  const roots = Object.entries<Node>({ ...Object.assign({}, ...Object.values(functions)), ...handles })
  const uses = new Map<string, number>()
  function count(node: Node): void {
    if (node === 1) return
    const key = JSON.stringify(node)
    uses.set(key, (uses.get(key) ?? 0) + 1)
    if (typeof node === 'object' && uses.get(key) === 1) Object.values(node).forEach(count)
  }
  for (const [, root] of roots) Object.values(root).forEach(count)

  const names = new Map<string, string>()
  const lines: string[] = []
  /** @param name for a constant, if it needs one: its first use */
  function textOf(node: Node, name: string, isField: boolean): string {
    const key = JSON.stringify(node)
    if (node === 1) return key
    if (uses.get(key) === 1) return literalOf(node, name, isField)
    if (!names.has(key)) {
      const type = typeof node === 'string' ? 'string' : isField ? 'Fields' : typeOf(node)
      lines.push(`const ${name}: ${type} = ${literalOf(node, name, isField)}`)
      names.set(key, name)
    }
    return names.get(key)!
  }
  function literalOf(node: string | object, name: string, isField: boolean): string {
    if (typeof node === 'string') return JSON.stringify(node)
    if (Array.isArray(node)) return `[${node.map((one, at) => textOf(one, `${name}${at}`, true)).join(', ')}]`
    const members = Object.entries(node).map(([key, one]) => {
      const isWord = /^\w+$/.test(key)
      return `${isWord ? key : `'${key}'`}: ${textOf(one, name + (isWord ? capital(key) : 'Itself'), isField)}`
    })
    return isField ? `{ ${members.join(', ')} }` : `{\n${members.join(',\n').replaceAll(/^/gm, '  ')},\n}`
  }
  for (const [name, root] of roots) {
    const literal = literalOf(root as object, `${name}Takes`, false)
    lines.push(`export const of${capital(name)}: ${typeOf(root as object)} = ${literal}\n`)
  }
  return [head, ...lines].join('\n')
}

const typeOf = (node: object): string => (Array.isArray(node) ? 'KnownArguments' : 'KnownCalls')
const capital = (name: string): string => name[0]!.toUpperCase() + name.slice(1)
