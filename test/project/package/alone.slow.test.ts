import { existsSync, readdirSync, readFileSync, statSync } from 'node:fs'
import { createRequire } from 'node:module'
import { dirname, join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { readPageFiles } from '../../../scripts/page-files.mjs'
import { readMigrationFiles } from '../../../src/postgres/db/migrate/node-files.ts'
import { deadLinksIn, pagesIn } from '../docs/support/dead-links.ts'
import { receiveFirstWebhook } from './support/first-webhook.ts'
import { timeout, usePackedPackage } from './support/packed.ts'
import { root, runProgram, shellEnv } from './support/programs.ts'

describe('the packed package', { timeout }, () => {
  const { home, tarball, installed, runIn } = usePackedPackage()

  it('has at most 820 files', async () => {
    const listed = await runProgram(home, ['tar', '-tzf', tarball])
    expect(listed.trim().split('\n').length).toBeLessThanOrEqual(820)
  })

  describe('with nothing beside it', () => {
    const project = installed('alone')
    const load = (file: string): unknown =>
      createRequire(import.meta.url)(project(`node_modules/millrace/${file}`))

    it('works with ES modules and the newest Drizzle', async () => {
      expect(await runIn(project('esm'), ['node', 'main.mjs'])).toBe('order.placed orders')
    })

    it('has less than 15 MB, as `du` counts on a disk with blocks of 4 KB', () => {
      const folder = project('node_modules/millrace')
      const block = 4096
      const sizes = readdirSync(folder, { recursive: true, encoding: 'utf8' })
        .filter((name) => !name.startsWith('node_modules'))
        .map((name) => statSync(join(folder, name)))
        .map((found) => (found.isFile() ? Math.ceil(found.size / block) * block : block))
      expect(sizes.reduce((sum, size) => sum + size, block)).toBeLessThan(15 * 2 ** 20)
    })

    it('has the SQL of each migration in its folder `drizzle`', async () => {
      const packaged = await readMigrationFiles(project('node_modules/millrace/drizzle'))
      expect(packaged).toEqual(await readMigrationFiles())
    })

    it('has the manual and llms.txt, with links that work there, and nothing else of the site', () => {
      const folder = project('node_modules/millrace')
      const isManual = (page: string): boolean => /^llms\.txt$|^docs\/(?!contributing\/)/.test(page)
      expect(pagesIn(folder).filter(isManual).toSorted()).toEqual(pagesIn(root).filter(isManual).toSorted())
      expect(deadLinksIn(folder)).toEqual([])
      const others = /^(contributing|node_modules|\.vitepress|package.*\.json)$/
      expect(readdirSync(join(folder, 'docs')).filter((name) => others.test(name))).toEqual([])
    })

    it('has the scripts that the guides for migrating say to copy', () => {
      const text = pagesIn(root)
        .map((page) => readFileSync(join(root, page), 'utf8'))
        .join()
      const folder = 'node_modules/millrace/examples/migrate'
      const named = text.match(new RegExp(`(?<=${folder}/)[a-z-]+[.]mjs`, 'g'))
      expect(new Set(readdirSync(project(folder)))).toEqual(new Set(named))
    })

    it("has the console's and the portal's scripts only once", () => {
      const folder = project('node_modules/millrace')
      const scripts = readdirSync(folder, { recursive: true, encoding: 'utf8' })
        .filter((name) => /\.c?js$/.test(name))
        .map((name) => ({
          name,
          text: name.startsWith('dist/pages/')
            ? JSON.stringify(load(name))
            : readFileSync(join(folder, name), 'utf8'),
        }))
      const having = (part: string): string[] =>
        scripts.filter(({ text }) => text.includes(part)).map(({ name }) => name)
      expect(having('__REACT_DEVTOOLS_GLOBAL_HOOK__')).toHaveLength(1)
      expect(having('mantine-color-scheme-value')).toHaveLength(1)
    })

    it.each(['portal', 'console'] as const)('unpacks each file of the %s as it was built', (page) => {
      const built = readPageFiles(join(root, 'dist/console'))[page]
      expect(load(`dist/pages/${page}.cjs`)).toEqual({ [`${page}Files`]: built })
    })

    it('works with CommonJS', async () => {
      expect(await runIn(project('commonjs'), ['node', 'main.cjs'])).toBe('hello')
    })

    it('downloads Postgres for `npx millrace dev`, and delivers a webhook', async () => {
      // an installed Postgres would be used instead of the download
      const folders = shellEnv.PATH!.split(':').filter((one) => !existsSync(join(one, 'postgres')))
      const PATH = [dirname(process.execPath), ...folders].join(':')
      expect(await receiveFirstWebhook(project(), { PATH })).toContain('Downloading Postgres')
    })
  })
})
