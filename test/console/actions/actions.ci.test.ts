import { readdirSync, readFileSync } from 'node:fs'
import { describe, expect, it } from 'vitest'
import { extent } from '../../support/extent.ts'
import { expectClean, hasBrowser, timeout } from '../support/browser.ts'
import { useConsole, type TestConsole } from '../support/console.ts'
import type { PageAction } from './support/page-action.ts'
import { trials, trialsOf } from './support/trials.ts'

const actions = Object.values(
  import.meta.glob<PageAction[]>('./lists/*.ts', { eager: true, import: 'actions' }),
).flat()

const all = actions.flatMap((action) => trialsOf(action).map((trial) => ({ action, trial })))

/** Each kind of trial, in the console and the portal by turns, and spread over their actions. */
const sample = Object.keys(trials).map((kind, at, kinds) => {
  const isPortal = at % 2 === 1
  const fitting = all.filter(
    ({ action, trial }) => trial === kind && action.file.startsWith('portal/') === isPortal,
  )
  return fitting[Math.floor((at / kinds.length) * fitting.length)]!
})

it('has an entry for each action of both pages', () => {
  const source = new URL('../../../console/src/', import.meta.url)
  const shared = new Set([
    'parts/use-action.ts',
    'parts/action.tsx',
    'parts/bulk.tsx',
    'parts/use-count-first.tsx',
  ])
  const missing = readdirSync(source, { recursive: true, encoding: 'utf8' })
    .filter((file) => /\.tsx?$/.test(file) && !shared.has(file))
    .filter((file) => {
      const found =
        readFileSync(new URL(file, source), 'utf8').match(
          /use(?:Action|CountFirst)[(<]|<Action\s|<Bulk\s/g,
        ) ?? []
      return actions.filter((action) => action.file === file).length < found.length
    })
  expect(missing).toEqual([])
})

describe.skipIf(!hasBrowser)('an action of a page happens once or not at all', { timeout }, () => {
  let site: TestConsole
  useConsole((started) => (site = started))
  for (const [at, { action, trial }] of extent(sample, all).entries())
    it(`${action.name}, ${trial}`, async () => {
      const arranged = await action.arrange(site, `t${at}`)
      await trials[trial]!(arranged)
      expectClean(arranged.page)
    })
})
