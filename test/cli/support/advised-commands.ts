import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { parseAst } from 'rolldown/parseAst'

/** A command that the product prints. */
export interface Advice {
  file: string
  /** Without `millrace`. Values that the code or the reader fills in are {@link blank}. */
  text: string
  /** It is one of the examples in a command's help. */
  isExample: boolean
}

export const blank = '□'

/** The fields of the syntax tree that are read here. Which ones a node has depends on its type. */
interface Node {
  type: string
  start: number
  name?: string
  value: string & { cooked?: string }
  callee?: Node
  arguments: Node[]
  quasis: Node[]
  expressions?: Node[]
  expression?: Node
  children: Node[]
  consequent: Node
  alternate: Node
}

const root = join(import.meta.dirname, '../../..')
/** A command ends with its quote, its line or its sentence, or where the shell or a remark goes on. */
const command = /(?<=(\$ .*)?)(?<![\w/.@'"-])millrace ([a-z□].*?)(?=`|$|\.\s| {2}| [|>&] | &&)/gm

/** Finds the commands in all texts of the server, the command line, the console and the SQL functions. */
export function advisedCommands(): Advice[] {
  const files = ['src', 'workers', 'console/src', 'drizzle/functions'].flatMap((folder) =>
    readdirSync(join(root, folder), { recursive: true, encoding: 'utf8' }).map((name) => `${folder}/${name}`),
  )
  return files
    .filter((file) => /\.(tsx?|sql)$/.test(file))
    .flatMap((file) =>
      textsIn(file)
        .flatMap((text) => [...text.matchAll(command)])
        .map(([, prompt, text]) => ({ file, text: text!.trim(), isExample: prompt !== undefined })),
    )
}

function textsIn(file: string): string[] {
  const code = readFileSync(join(root, file), 'utf8')
  if (!/millrace |commandText\(/.test(code) || file === 'src/cli/command-text.ts') return []
  if (file.endsWith('.sql')) return code.replace(/--\s.*/g, '').match(/`millrace [^`]*`/g) ?? []
  return textsBelow(parseAst(code, { lang: file.endsWith('x') ? 'tsx' : 'ts' }))
}

function textsBelow(node: unknown): string[] {
  if (typeof node !== 'object' || node === null) return []
  const own = (node as Node).type === 'JSXElement' ? joined((node as Node).children) : spellings(node as Node)
  // a command can go on after `commandText`, so it only counts with its template
  const parts: unknown[] =
    (node as Node).expressions?.filter((part: Node) => part.callee?.name !== 'commandText') ??
    Object.values(node)
  return [...own, ...parts.flatMap(textsBelow)]
}

/** The texts that an expression can give, with each branch of its conditions. */
function spellings(node: Node): string[] {
  switch (node.type) {
    case 'Literal':
      return [typeof node.value === 'string' ? node.value : blank]
    case 'TemplateElement':
      return [node.value.cooked ?? '']
    case 'TemplateLiteral':
      return joined([...node.quasis, ...node.expressions!].toSorted((a, b) => a.start - b.start))
    case 'ConditionalExpression':
      return [...new Set([node.consequent, node.alternate].flatMap(spellings))]
    case 'CallExpression':
      return node.callee!.name === 'commandText'
        ? spellings(node.arguments[0]!).map((text) => `millrace ${text} ${blank}`)
        : [blank]
    default:
      return [blank]
  }
}

function joined(parts: Node[]): string[] {
  const textsOf = (part: Node): string[] =>
    part.type === 'JSXText' ? [part.value.replace(/\s+/g, ' ')] : spellings(part.expression ?? part)
  return parts.reduce(
    (starts, part) => starts.flatMap((start) => textsOf(part).map((end) => start + end)),
    [''],
  )
}
