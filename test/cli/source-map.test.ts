import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { runInNewContext } from 'node:vm'
import { buildSync } from 'esbuild'
import { afterAll, expect, it } from 'vitest'
import { readSourceMap } from '../../src/cli/work/source-map.ts'

const folder = mkdtempSync(join(tmpdir(), 'source-map-'))
afterAll(() => rmSync(folder, { recursive: true }))

it.each(['index.js', 'file:///my (old) app/.wrangler/index.js'])(
  'translates the frames of a bundle that ran as %s, and leaves the others',
  (filename) => {
    const [source, outfile] = [join(folder, 'job.ts'), join(folder, 'build', 'index.js')]
    writeFileSync(
      source,
      'type Tone = string\n\nfunction ask(tone: Tone) {\n  throw new Error(tone)\n}\ntry {\n  ask("rude")\n} catch (error) {\n  report(error.stack)\n}',
    )
    buildSync({ entryPoints: [source], outfile, sourcemap: true, minifyWhitespace: true })
    let stack = ''
    runInNewContext(readFileSync(outfile, 'utf8'), { report: (text: string) => (stack = text) }, { filename })
    const mapStack = readSourceMap('build/index.js.map', folder)
    expect(mapStack(stack).split('\n')[1]).toMatch(/^ +at ask \(job\.ts:4:9\)$/)
    expect(mapStack('    at async index.js:1:1')).toMatch(/^ +at async job\.ts:3:1$/)
    const others =
      'Error: index.js:1:1\n at f (my-index.js:1:1)\n at index.js:99:1\n at new Promise (<anonymous>)'
    expect(mapStack(others)).toBe(others)
  },
)

it('refuses a file that is missing, or no source map', () => {
  const path = join(folder, 'package.json')
  expect(() => readSourceMap(path, folder)).toThrow("doesn't exist")
  writeFileSync(path, '{}')
  expect(() => readSourceMap(path, folder)).toThrow("can't be read as a source map")
})
