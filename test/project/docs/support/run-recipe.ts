import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { transformSync } from 'esbuild'
import { blocksOf, root } from './code-blocks.ts'

const AsyncFunction = (async () => {}).constructor as FunctionConstructor

/** The only block of a page that contains this text. */
export function recipeOf(page: string, text: string): string {
  const [block, ...others] = blocksOf(`docs/${page}`).filter(({ code }) => code.includes(text))
  if (block === undefined || others.length > 0) throw new Error(`${page} must have one block with ${text}`)
  return block.code
}

/** The code of a script that the package ships for moving from another tool. */
export function migrationScript(name: string): string {
  return readFileSync(join(root, 'examples/migrate', name), 'utf8')
}

/**
 * Runs a block of TypeScript as it stands on its page, and returns one of its variables.
 *
 * @param given what it imports, and what it takes from the reader's code
 */
export function runRecipe<Value>(code: string, given: object, variable: string): Promise<Value> {
  const body = transformSync(code.replaceAll(/^import .*|^export /gm, ''), { loader: 'ts' }).code
  return new AsyncFunction(...Object.keys(given), `${body}\nreturn ${variable}`)(...Object.values(given))
}
