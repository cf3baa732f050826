import { cpSync, existsSync, mkdtempSync, readdirSync, readFileSync, rmSync, symlinkSync } from 'node:fs'
import { createRequire } from 'node:module'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { isInstalled } from '../../support/installed.ts'
import { pagesWithCode, root } from './support/code-blocks.ts'
import { compile, writeProgramsOf } from './support/compile-samples.ts'

const hono5 = join(root, '.ci/provider-sdks/node_modules/hono-5')
const hasHono5 = isInstalled('Hono 5 (npm ci --prefix .ci/provider-sdks)', existsSync(hono5))

function writePrograms(folder: string): string[] {
  return pagesWithCode().flatMap((page) => writeProgramsOf(page, folder))
}

/** Makes a project with Hono 5, while Millrace keeps its own Hono 4. Returns the pages' programs and the examples that use Hono. */
function writeWithHono5(folder: string): string[] {
  const examples = join(folder, 'examples')
  cpSync(join(root, 'examples'), examples, {
    recursive: true,
    filter: (path) => !path.endsWith('node_modules'),
  })
  // copied, so that they take Hono 5 as their peer
  for (const name of ['@hono/aws-lambda', '@hono/node-server']) {
    const places = createRequire(join(root, 'examples/millrace.ts')).resolve.paths(name)!
    const found = places.map((place) => join(place, name)).find((path) => existsSync(path))!
    cpSync(found, join(folder, 'node_modules', name), { recursive: true })
  }
  symlinkSync(hono5, join(folder, 'node_modules/hono'))
  const sources = readdirSync(examples, { recursive: true, encoding: 'utf8' }).filter((name) =>
    /\.tsx?$/.test(name),
  )
  const files = [...writePrograms(folder), ...sources.map((name) => join(examples, name))]
  const withHono = files.filter((file) => /'@?hono['/]/.test(readFileSync(file, 'utf8')))
  return [...withHono, join(root, 'test/project/examples/platforms.d.ts')]
}

it('every piece of TypeScript in the documentation fits the real types, and with the examples also Hono 5', async () => {
  // inside the repository, where it finds the packages that it imports
  const folder = mkdtempSync(join(root, '.docs-'))
  try {
    const files = [...writePrograms(folder), ...(hasHono5 ? writeWithHono5(join(folder, 'hono-5')) : [])]
    expect(await compile(folder, files)).toBe('')
  } finally {
    rmSync(folder, { recursive: true, force: true })
  }
}, 120_000)
