// @internal tests the repository's own scripts
import { describe, expect, it } from 'vitest'
import { testsToRun, withoutInternals } from '../../../scripts/suites/changed-tests.mjs'
import { explainResults } from '../../../scripts/suites/explain-results.mjs'
import type { Result } from '../../../scripts/suites/results-reporter.mjs'
import { explanations } from '../../last-release.mjs'

const name = 'orders.test.ts > in drains > ships'

function explain(entry: string, states: Result['state'][], isWhole = false) {
  return explainResults(
    states.map((state) => ({ name, state })),
    [['why', entry]],
    isWhole,
  )
}

describe('an entry of test/last-release.mjs', () => {
  it('explains its test, which counts as neither passed nor skipped', () => {
    const explained = [{ name, state: 'failed', reason: 'why' }]
    expect(explain(name, ['failed'])).toEqual({ passed: 0, skipped: [], explained, breaks: [], needless: [] })
  })

  it.each(['', ' > in drains', ' > in drains > ship', ' > ships', ' > (does not load)'])(
    'explains no other test, as "FILE%s"',
    (title) => {
      expect(explain(`orders.test.ts${title}`, ['failed']).breaks).toHaveLength(1)
    },
  )

  it('explains no run that broke off', () => {
    expect(explain(name, ['broken']).breaks).toHaveLength(1)
  })

  it('is reported once its test passes, its file loads, or a whole run lacks it', () => {
    expect(explain(name, ['passed', 'passed']).needless).toEqual([name])
    expect(explain('orders.test.ts > (does not load)', ['passed']).needless).toHaveLength(1)
    expect(explain(name, [], true).needless).toEqual([name])
  })

  it("isn't reported if its test fails in one project, or hasn't run", () => {
    expect(explain(name, ['passed', 'failed']).needless).toEqual([])
    expect(explain(name, ['skipped'], true).needless).toEqual([])
    expect(explain(name, []).needless).toEqual([])
  })

  it('has a file and a title', () => {
    const entries = explanations.flatMap(([, ...tests]) => tests)
    expect(entries.filter((entry) => !/^(?!test\/)\S+\.test\.ts > \S/.test(entry))).toEqual([])
  })
})

describe('a test file of the last release', () => {
  const file = 'test/shop/orders.test.ts'
  const imports = "import { db } from '../support/database.ts'\nimport { a, b } from './support/shop.ts'\n"
  const body = `start('test/shop/support/worker.ts', 'examples/shop', 'jobs/steps.md', '../support/vectors/ids.json')
    expect(total).toMatchFileSnapshot('totals.txt')`
  const own = {
    [file]: imports + body,
    'test/shop/support/shop.ts': "import { prices } from './prices.ts'\n",
    'test/shop/support/prices.ts': "import { a } from './shop.ts'\n",
    'test/shop/support/worker.ts': '',
    'test/shop/totals.txt': '',
    'test/support/vectors/ids.json': '',
    'examples/shop/src/app.ts': '',
    'docs/jobs/steps.md': '',
  }
  const others = {
    'test/support/database.ts': '',
    'test/shop/support/unused.ts': '',
    'examples/shop-2/app.ts': '',
  }

  function chosenAfter(changes: Record<string, string | undefined>): string[] {
    const today = { ...own, ...others, ...changes }
    return testsToRun(new Map(Object.entries({ ...own, ...others })), (path) => today[path])
  }

  it.each(Object.keys(own))('runs if %s has changed, or is gone', (path) => {
    expect(chosenAfter({ [path]: `${own[path]}1` })).toEqual([file])
    expect(chosenAfter({ [path]: undefined })).toEqual([file])
  })

  it.each(Object.keys(others))('is left out if only %s has changed', (path) => {
    expect(chosenAfter({ [path]: '1' })).toEqual([])
  })

  it('is left out if it begins with the mark for internals', () => {
    expect(chosenAfter({ [file]: `// @internal plans\n${own[file]}` })).toEqual([])
    expect(chosenAfter({ [file]: `${own[file]}\n// @internal plans` })).toEqual([file])
  })

  it("skips only the tests that it, or today's file, marks as internal", () => {
    const [plans, ships] = ['plans', 'ships'].map((title) => `it.each([\n  1,\n])('${title}', () => {})\n`)
    const [mark, skipped] = ['// @internal plans\n', plans.replace('it', 'it.skip')]
    expect(withoutInternals(plans + ships, mark + plans + ships)).toBe(skipped + ships)
    expect(withoutInternals(mark + plans + ships)).toBe(mark + skipped + ships)
  })

  it.each(['project/docs', 'project/examples', 'project/package', 'upgrade'])(
    'always runs in %s',
    (folder) => {
      const path = `test/${folder}/one.test.ts`
      expect(testsToRun(new Map([[path, '']]), () => '')).toEqual([path])
    },
  )
})
