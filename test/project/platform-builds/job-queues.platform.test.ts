import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { delimiter, dirname, join } from 'node:path'
import { transformSync } from 'esbuild'
import { afterAll, beforeAll, describe, expect, inject, it } from 'vitest'
import { hasRedis, startRedis, type Redis } from '../../../bench/harness/redis.ts'
import { migrationScript, recipeOf } from '../docs/support/run-recipe.ts'
import { root, runProgram } from '../package/support/programs.ts'
import { createMigratedDatabase } from '../../support/migrated.ts'
import { installFromConda } from './support/conda.ts'
import { freshProject } from './support/fresh-project.ts'
import { withNewerNode } from './support/newer-node.ts'

/** What one tool did in a check of a row: see apps/job-queues/run.js. */
interface Outcome {
  row: string
  tool: string
  gave: unknown
  expected: unknown
}

const script = 'move-jobs.mjs'
let project: string

beforeAll(async () => {
  project = await freshProject('job-queues', withNewerNode())
  copyBlock('migrate-jobs.md', 'function queued', 'admin.js')
})

function copyBlock(page: string, text: string, path: string): void {
  save(path, transformSync(recipeOf(`choosing/${page}`, text), { loader: 'ts', format: 'esm' }).code)
}

function copyScript(name: string, path: string): void {
  // checks share a Redis, so each has a prefix of its own
  save(path, migrationScript(name).replace("prefix: 'bull'", 'prefix: process.env.PREFIX'))
}

function save(path: string, code: string): void {
  const file = join(project, 'pages', path)
  mkdirSync(dirname(file), { recursive: true })
  writeFileSync(file, code)
}

function installAndStartRedis(): Promise<Redis> {
  if (!hasRedis) process.env.PATH += delimiter + join(installFromConda('redis-server=8'), 'bin')
  return startRedis()
}

function textOf(page: string): string {
  return readFileSync(join(root, 'docs/choosing', page), 'utf8')
}

/** The first cell of each row in the tables of a text. */
function firstCells(text: string): string[] {
  return Array.from(text.replaceAll(/^\|.*\n\| -.*/gm, '').matchAll(/^\| (.*?) +\|/gm), ([, cell]) => cell!)
}

/** The rows that have checks, without backticks. */
function rowsOf(page: string): string[] {
  return firstCells(textOf(page).split('## Other options')[0]!).map((cell) => cell.replaceAll('`', ''))
}

const tools = ['bullmq', 'pg-boss', 'graphile-worker']

it.each(tools)('the guide for %s has a row for each option of the installed version', async (tool) => {
  const printed = await runProgram(project, ['node', 'options.js', tool], withNewerNode())
  const options = JSON.parse(printed) as string[]
  const code = firstCells(textOf(`migrate-${tool}.md`)).flatMap((cell) => cell.match(/`.*?`/g) ?? [])
  const known = new Set(code.join().match(/\w+/g))
  expect(options).toContain('priority')
  expect(options.filter((name) => !known.has(name))).toEqual([])
})

for (const tool of tools)
  describe(`the guide for ${tool}`, () => {
    const page = `migrate-${tool}.md`
    const rows = rowsOf(page)
    let redis: Redis | undefined
    let outcomes: Outcome[]

    beforeAll(async () => {
      copyBlock(page, 'defineApp', `${tool}/jobs.js`)
      copyScript('move.mjs', `${tool}/move.mjs`)
      copyScript(`from-${tool}.mjs`, `${tool}/${script}`)
      if (tool === 'bullmq') redis = await installAndStartRedis()
      const template = await createMigratedDatabase()
      const printed = await runProgram(project, ['node', 'run.js', tool], {
        ...withNewerNode(),
        ADMIN_URL: inject('adminUrl'),
        TEMPLATE_URL: template.url,
        REDIS_URL: redis?.url,
        TZ: 'Asia/Tokyo',
      }).finally(template.drop)
      outcomes = JSON.parse(/^\[\{"row".*\]/m.exec(printed)![0]) as Outcome[]
    })
    afterAll(() => redis?.stop())

    function check(row: string): string[] {
      const sides = outcomes.filter((outcome) => outcome.row === row)
      expect(sides.map((side) => [side.tool, side.gave])).toEqual(
        sides.map((side) => [side.tool, side.expected]),
      )
      return sides.map((side) => side.tool)
    }

    it.each(rows)('holds on both sides: %s', (row) => {
      const sides = new Set(check(row))
      expect(sides).toContain('millrace')
      expect(sides.size).toBeGreaterThan(1)
    })

    it('has a script that moves the waiting jobs', () => {
      expect(check(script)).not.toEqual([])
    })

    it('has a row for each check', () => {
      expect(new Set(outcomes.map(({ row }) => row))).toEqual(new Set([...rows, script]))
    })
  })
