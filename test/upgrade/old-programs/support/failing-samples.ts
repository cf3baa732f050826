import { existsSync, readFileSync } from 'node:fs'
import { join, relative } from 'node:path'
import { pagesWithCode, programsOf, root } from '../../../project/docs/support/code-blocks.ts'
import { compile, writeProgramsOf } from '../../../project/docs/support/compile-samples.ts'

/** Gives the name of the sample on a line of a file. */
type Namer = (line: number) => string

/**
 * Compiles the TypeScript of another manual against today's code. Returns the errors of each sample. A sample is named
 * `PAGE:LINE`, with the line on which its block begins, or by its path if the manual shows it from `examples`.
 *
 * @param folder a folder in the repository's root, with a README, `docs` and `examples`
 */
export async function failingSamples(folder: string): Promise<Map<string, string[]>> {
  const pages = pagesWithCode(folder).filter((page) => !page.startsWith('docs/contributing/'))
  const namers = new Map<string, Namer>()
  for (const page of pages) {
    const text = readFileSync(join(folder, page), 'utf8')
    // NestJS's example needs packages and a configuration of its own
    for (const example of text.match(/(?<=^<!-- )examples\/(?!nestjs\/).*\.tsx?(?= -->)/gm) ?? [])
      namers.set(example, () => example)
    if (isUnchanged(page, folder)) continue
    for (const file of writeProgramsOf(page, join(folder, 'programs'), folder))
      namers.set(relative(folder, file), (line) => `${page}:${blockAround(line, text)}`)
  }
  const printed = await compile(folder, [
    ...namers.keys(),
    join(root, 'test/project/examples/platforms.d.ts'),
  ])
  const failures = new Map<string, string[]>()
  for (const error of printed.match(/^\S.*(?:\n .*)*/gm) ?? []) {
    const [, file = '', line] = /^(.*?)\((\d+),\d+\): /.exec(error) ?? []
    // a shown example may import one that isn't shown
    const sample = namers.get(file)?.(Number(line)) ?? (file.startsWith('examples/') ? file : undefined)
    if (sample === undefined) throw new Error(`The compiler fails outside of the samples: ${error}`)
    failures.set(sample, [...(failures.get(sample) ?? []), error])
  }
  return failures
}

/** The test of today's manual compiles such a page. */
function isUnchanged(page: string, folder: string): boolean {
  const codeIn = (from: string): string =>
    programsOf(page, from)
      .map(({ code }) => code.replaceAll(/\n+/g, '\n'))
      .join('\0')
  return existsSync(join(root, page)) && codeIn(root) === codeIn(folder)
}

function blockAround(line: number, text: string): number {
  const before = text.split('\n').slice(0, line)
  return before.findLastIndex((one) => /^(```\w|<!-- program)/.test(one)) + 1
}
