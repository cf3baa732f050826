// The manual describes today's product: see docs/contributing/breaking-changes.md.
import { execFileSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { basename, join } from 'node:path'
import { expect, it } from 'vitest'
import { readResults } from '../../../bench/harness/results.ts'
import { lastRelease } from '../../upgrade/old-databases/support/releases.ts'
import { root } from './support/code-blocks.ts'

const read = (file: string): string => readFileSync(join(root, file), 'utf8')
const git = (...args: string[]): string => execFileSync('git', args, { cwd: root, encoding: 'utf8' })

/** Each version that package.json has had, up to the last release. */
const releases: string[] =
  git('log', lastRelease, '-G^  "version":', '-p', '--no-color', '--', 'package.json').match(
    /(?<=^\+ {2}"version": ")[^"]+/gm,
  ) ?? []

const manifest = JSON.parse(read('package.json')) as Record<'dependencies' | 'devDependencies', object>
const packages = new Set(
  Object.keys({ ...manifest.dependencies, ...manifest.devDependencies }).map((name) => basename(name)),
)

/** A version is another package's if it follows a dependency's name, a name in backticks, or `NAME@`. */
function isOfAnother(before: string): boolean {
  if (/\bmillrace\W*$/i.test(before)) return false
  return /(` |@[\^~]?)$/.test(before) || packages.has(/([\w-]+) $/.exec(before)?.[1]?.toLowerCase() ?? '')
}

function releasesIn(line: string): string[] {
  // not a part of an address, a longer version or a file's name
  return [...line.matchAll(/(?<![\w.-])v?(\d+\.\d+\.\d+)(?!\.?\w)/g)]
    .filter((found) => releases.includes(found[1]!) && !isOfAnother(line.slice(0, found.index)))
    .map((found) => found[1]!)
}

it.each<[string, string[]]>([
  ['Release 0.1.0 stored keys, and so did 0.9.0.', ['0.1.0', '0.9.0']],
  ['`git tag v0.8.0`, `millrace` 0.7.0 or millrace@0.6.0', ['0.8.0', '0.7.0', '0.6.0']],
  ['`some-tool` 0.9.0, PGlite 0.3.0 or some-tool@^0.5.0', []],
  ['millrace-0.9.0.tgz, 10.0.1.0, 0.1.0.7 or 0.45.2', []],
])('"%s" names the releases %j', (line, named) => {
  expect(releasesIn(line)).toEqual(named)
})

it('only the changelog and the page on upgrading name an earlier release', async () => {
  const mayName = new Set(['CHANGELOG.md', 'docs/operate/upgrade.md'])
  // figures.test.ts makes the pages of figures say which version was measured
  const { version } = (await readResults()).find(({ part }) => part === 'costs')!
  const textOf = (page: string): string =>
    ['docs/choosing/performance.md', 'bench/README.md'].includes(page)
      ? read(page).replace(`Millrace ${version}`, '')
      : read(page)
  const pages = git('ls-files', '*.md').trim().split('\n')
  const named = pages
    .filter((page) => !mayName.has(page))
    .flatMap((page) =>
      textOf(page)
        .split('\n')
        .flatMap((line, index) => releasesIn(line).map((release) => `${page}:${index + 1}: ${release}`)),
    )
  expect(named).toEqual([])
})
