// Generates the reference of the library's types: the declarations as an editor shows them, with their comments. It
// uses the TypeScript installed for the documentation, since version 7 has no API yet.
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { fileURLToPath } from 'node:url'

const root = fileURLToPath(new URL('../', import.meta.url))
const ts = createRequire(`${root}docs/package.json`)('typescript')

/** Each page, and the modules it documents. */
const pages = {
  app: { title: 'Types of the app', modules: ['millrace/app', 'millrace/testing'] },
  millrace: { title: 'Types of the library', modules: ['millrace', 'millrace/errors'] },
  client: {
    title: 'Types of the HTTP client',
    modules: ['millrace/client', 'millrace/live', 'millrace/react'],
  },
  webhooks: { title: 'Types of webhook verification', modules: ['millrace/webhooks'] },
  databases: {
    title: 'Databases and migrations',
    modules: [
      'millrace/node-postgres',
      'millrace/postgres-js',
      'millrace/neon-ws',
      'millrace/neon-http',
      'millrace/pglite',
      'millrace/migrate',
      'millrace/migrations',
      'millrace/check-migrations',
      'millrace/adopt',
    ],
  },
}
/** Types that a page only shows if it exports them: they are just passed between calls, or have their own page. */
const opaque = new Set(['Db', 'DirectConnection', 'Millrace', 'Notifier', 'Sender'])

const { paths } = JSON.parse(readFileSync(`${root}tsconfig.json`, 'utf8')).compilerOptions
// of the app's entry points, this one has the published types
paths['millrace/app'] = ['./src/app/entries/fetch-app.ts']
const fileOf = (module) => fileURLToPath(new URL(`../${paths[module][0]}`, import.meta.url))
const files = Object.values(pages).flatMap(({ modules }) => modules.map(fileOf))
const program = ts.createProgram(files, {
  ...ts.parseJsonConfigFileContent({ extends: './tsconfig.json', files: [] }, ts.sys, root).options,
  noEmit: true,
})
const checker = program.getTypeChecker()

const resolved = (symbol) => (symbol.flags & ts.SymbolFlags.Alias ? checker.getAliasedSymbol(symbol) : symbol)
/** Our own declaration of a name; undefined: it belongs to the platform or to another package. */
function declarationOf(name) {
  const symbol = checker.getSymbolAtLocation(name)
  const declaration = symbol && resolved(symbol).declarations?.[0]
  return declaration?.getSourceFile().fileName.startsWith(`${root}src/`) ? declaration : undefined
}

/**
 * The text of a type, with `ReturnType<typeof f>` and similar types replaced by what they stand for, and the types
 * that it names.
 */
function read(node, named) {
  const source = node.getSourceFile()
  const changes = []
  const replace = (from, by) => changes.push([from.getStart(source), from.end, read(by, named)])
  const visit = (child) => {
    const spelled = spelledOut(child)
    if (spelled !== undefined) return replace(child, spelled)
    const name = ts.isTypeReferenceNode(child)
      ? child.typeName
      : ts.isExpressionWithTypeArguments(child)
        ? child.expression
        : undefined
    const declaration = name && declarationOf(name)
    if (declaration !== undefined && !ts.isTypeParameterDeclaration(declaration)) {
      if (!opaque.has(name.getText())) named.add(declaration)
    }
    // the body of a function or method is not part of its documentation
    if (child.body !== undefined) {
      changes.push([child.body.getFullStart(), child.body.end, ''])
      const signature = [...(child.typeParameters ?? []), ...child.parameters, child.type]
      signature.filter((part) => part !== undefined).forEach(visit)
      return
    }
    ts.forEachChild(child, visit)
  }
  visit(node)
  const start = node.getStart(source, true)
  let text = source.text.slice(start, node.end)
  for (const [from, to, by] of changes.toSorted(([a], [b]) => b - a))
    text = text.slice(0, from - start) + by + text.slice(to - start)
  return text
}

/** The type that `ReturnType<typeof f>`, `Parameters<typeof f>[1]` or `Db['batch']` stands for. */
function spelledOut(node) {
  if (ts.isIndexedAccessTypeNode(node)) {
    const list = node.objectType
    const f = ts.isTypeReferenceNode(list) && list.typeName.getText() === 'Parameters' && functionIn(list)
    return f ? f.parameters[Number(node.indexType.getText())]?.type : undefined
  }
  if (!ts.isTypeReferenceNode(node) || node.typeName.getText() !== 'ReturnType') return undefined
  return functionIn(node)?.type
}

function functionIn({ typeArguments: [argument] = [] }) {
  const declaration = argument && ts.isTypeQueryNode(argument) ? declarationOf(argument.exprName) : undefined
  return declaration && ts.isFunctionDeclaration(declaration) ? declaration : undefined
}

/** The declarations that a module exports, and the line that imports them. */
function exportsOf(module) {
  const symbol = checker.getSymbolAtLocation(program.getSourceFile(fileOf(module)))
  return checker.getExportsOfModule(symbol).map((one) => {
    const declaration = resolved(one).declarations[0]
    const isType = ts.isInterfaceDeclaration(declaration) || ts.isTypeAliasDeclaration(declaration)
    return [declaration, `import { ${isType ? 'type ' : ''}${one.name} } from '${module}'\n\n`]
  })
}

function pageOf({ title, modules }) {
  const imports = new Map(modules.flatMap(exportsOf))
  const declarations = new Set(imports.keys())
  const sections = new Map()
  // the loop may add to this set
  for (const declaration of declarations) {
    const statement = ts.isVariableDeclaration(declaration) ? declaration.parent.parent : declaration
    const name = declaration.name.getText()
    const text = read(statement, declarations)
      .replace(/^export /m, '')
      .replaceAll(/\{@link ([^}]+)\}/g, '`$1`')
    if (!sections.has(name)) sections.set(name, `${imports.get(declaration) ?? ''}${text.trim()}`)
  }
  const parts = Array.from(sections, ([name, text]) => `## ${name}\n\n\`\`\`ts\n${text}\n\`\`\`\n`)
  return `---\noutline: 2\npageClass: types-page\n---\n\n# ${title}\n\n${parts.join('\n')}`
}

const folder = `${root}docs/reference/types/`
mkdirSync(folder, { recursive: true })
for (const [name, page] of Object.entries(pages)) writeFileSync(`${folder}${name}.md`, pageOf(page))
