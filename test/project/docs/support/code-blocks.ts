import { readdirSync, readFileSync } from 'node:fs'
import { join, relative } from 'node:path'

export const root = join(import.meta.dirname, '../../../..')

/** A block of code on a page. */
export interface CodeBlock {
  /** The page, from the root of the repository. */
  page: string
  /** `ts`, `sh`, … */
  language: string
  code: string
  /** The line of the page that its first line is. */
  line: number
}

/** The pages with code that a reader may copy, from the root of the repository. */
export function pagesWithCode(from: string = root): string[] {
  const docs = readdirSync(join(from, 'docs'), { recursive: true, encoding: 'utf8' })
  const pages = docs.filter((name) => name.endsWith('.md') && !name.includes('node_modules'))
  return ['README.md', ...pages.map((name) => join('docs', name))]
}

export function blocksOf(page: string): CodeBlock[] {
  const text = readFileSync(join(root, page), 'utf8')
  return Array.from(text.matchAll(/^```(\w+)[^\n]*\n([^]*?)^```$/gm), (match) => ({
    page,
    language: match[1]!,
    code: match[2]!,
    line: text.slice(0, match.index).split('\n').length + 1,
  }))
}

/** A module made of a page's TypeScript. */
export interface Program {
  /** A file name for it, unique for the page. */
  name: string
  /** Every line stands where it stands on the page, so that an error names the right line. */
  code: string
}

/**
 * The TypeScript of a page as modules. Its blocks are one program, in their order; `<!-- program` begins another, with the
 * rest of the comment as code that the reader doesn't see. A block whose first line is `// name.ts` is a file of that name.
 * Copies of examples are left out, because the examples are checked where they are.
 */
export function programsOf(page: string, from: string = root): Program[] {
  const text = readFileSync(join(from, page), 'utf8').replaceAll(/^<!-- examples\/[^]*?^```$/gm, (copy) =>
    copy.replaceAll(/[^\n]/g, ''),
  )
  const programs: Program[] = []
  let at = -1
  const add = (name: string): number => programs.push({ name, code: '' }) - 1
  const put = (index: number, line: number, code: string): void => {
    const program = programs[index]!
    const missing = line - program.code.split('\n').length
    program.code += '\n'.repeat(missing) + code
  }
  const lineOf = (index: number): number => text.slice(0, index).split('\n').length
  for (const match of text.matchAll(/^<!-- program\b([^]*?)-->$|^```(?:tsx?|js)\b[^\n]*\n([^]*?)^```$/gm)) {
    const [, hidden, code = ''] = match
    const file = /^\/\/ ([\w/-]+\.m?[jt]sx?)\n/.exec(code)?.[1]
    if (hidden !== undefined)
      put((at = add(`program-${lineOf(match.index)}.ts`)), lineOf(match.index), hidden)
    else if (file !== undefined) put(add(file), lineOf(match.index) + 1, code)
    else {
      put(at < 0 ? (at = add('program.ts')) : at, lineOf(match.index) + 1, code)
      if (match[0].startsWith('```tsx')) programs[at]!.name = programs[at]!.name.replace(/\.ts$/, '.tsx')
    }
  }
  return programs
}

/** The folder name of a page, for its programs. */
export const folderOf = (page: string): string =>
  relative('docs', page)
    .replace(/\.md$/, '')
    .replaceAll(/[^\w-]+/g, '-')
