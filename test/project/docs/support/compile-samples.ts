import { execFile } from 'node:child_process'
import { mkdirSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { promisify } from 'node:util'
import { folderOf, programsOf, root, type Program } from './code-blocks.ts'

const run = promisify(execFile)

/** In a Next.js app, `@/` is the root of the app, which is here the folder of the page. */
const fromRootOfApp = (code: string, name: string): string =>
  code.replaceAll(
    / from '@\/([^']+)'/g,
    (_all, path) => ` from '${'../'.repeat(name.split('/').length - 1)}${path}.ts'`,
  )

/** A page that imports `./millrace.ts` without showing it means the file that `init` writes. */
function withAppFile(programs: Program[]): Program[] {
  const isAppFile = ({ name }: Program): boolean => name === 'millrace.ts'
  const isImported = programs.some(({ code }) => code.includes(" from './millrace.ts'"))
  if (!isImported || programs.some(isAppFile)) return programs
  return [...programs, ...programsOf('docs/start/install.md').filter(isAppFile)]
}

/** Writes a page's programs into a folder, and returns their files. */
export function writeProgramsOf(page: string, folder: string, from: string = root): string[] {
  return withAppFile(programsOf(page, from)).map(({ name, code }) => {
    const file = join(folder, folderOf(page), name.replace(/\.m?js$/, '.ts'))
    mkdirSync(dirname(file), { recursive: true })
    writeFileSync(file, `${fromRootOfApp(code, name)}\nexport {}\n`)
    return file
  })
}

/** Compiles files against the source, from a folder in the repository's root. Returns the compiler's errors. */
export async function compile(folder: string, files: string[]): Promise<string> {
  const config = {
    extends: '../tsconfig.json',
    compilerOptions: {
      noUnusedLocals: false,
      noUnusedParameters: false,
      erasableSyntaxOnly: false,
      jsx: 'react-jsx',
    },
    files,
    include: [],
  }
  writeFileSync(join(folder, 'tsconfig.json'), JSON.stringify(config))
  const tsc = join(root, 'node_modules/typescript/bin/tsc')
  const { stdout } = await run(process.execPath, [tsc, '-p', folder, '--singleThreaded'], {
    cwd: folder,
  }).catch((error: Error & { stdout: string }) => ({ stdout: error.stdout || error.message }))
  return stdout
}
