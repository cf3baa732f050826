import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { delimiter, dirname, join } from 'node:path'
import { transformSync } from 'esbuild'
import { afterAll, beforeAll, describe, expect, inject, it } from 'vitest'
import { hasRedis, startRedis, type Redis } from '../../bench/harness/redis.ts'
import { recipeOf } from '../docs/support/run-recipe.ts'
import { root, runProgram } from '../package/support/programs.ts'
import { createMigratedDatabase } from '../support/migrated.ts'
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
  const code = recipeOf(`choosing/${page}`, text)
  const file = join(project, 'pages', path)
  mkdirSync(dirname(file), { recursive: true })
  writeFileSync(file, text === script ? code : transformSync(code, { loader: 'ts', format: 'esm' }).code)
}

function installAndStartRedis(): Promise<Redis> {
  if (!hasRedis) process.env.PATH += delimiter + join(installFromConda('redis-server=8'), 'bin')
  return startRedis()
}

/** The first cell of each row in the tables of a page, without backticks. */
function rowsOf(page: string): string[] {
  const text = readFileSync(join(root, 'docs/choosing', page), 'utf8').replaceAll(/^\|.*\n\| -.*/gm, '')
  return Array.from(text.matchAll(/^\| (.*?) +\|/gm), ([, cell]) => cell!.replaceAll('`', ''))
}

for (const tool of ['bullmq', 'pg-boss', 'graphile-worker'])
  describe(`the guide for ${tool}`, () => {
    const page = `migrate-${tool}.md`
    const rows = rowsOf(page)
    let redis: Redis | undefined
    let outcomes: Outcome[]

    beforeAll(async () => {
      copyBlock(page, 'defineApp', `${tool}/jobs.js`)
      copyBlock(page, script, `${tool}/${script}`)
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
      const tools = new Set(check(row))
      expect(tools).toContain('millrace')
      expect(tools.size).toBeGreaterThan(1)
    })

    it('has a script that moves the waiting jobs', () => {
      expect(check(script)).not.toEqual([])
    })

    it('has a row for each check', () => {
      expect(new Set(outcomes.map(({ row }) => row))).toEqual(new Set([...rows, script]))
    })
  })
