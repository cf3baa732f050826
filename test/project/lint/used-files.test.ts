import { expect, it } from 'vitest'
import { usesOf } from '../../../scripts/suites/used-files.mjs'

it('a test uses what it imports or names, also through other files', () => {
  const file = 'test/shop/orders.test.ts'
  const used = {
    [file]: `import { a, b } from './support/shop.ts'
      start('test/shop/support/worker.ts', 'examples/shop', 'jobs/steps.md', '../support/vectors/ids.json')
      expect(total).toMatchFileSnapshot('totals.txt')`,
    'test/shop/support/shop.ts': "import { prices } from './prices.ts'\n",
    'test/shop/support/prices.ts': "import { a } from './shop.ts'\n",
    'test/shop/support/worker.ts': '',
    'test/shop/totals.txt': '',
    'test/support/vectors/ids.json': '',
    'examples/shop/src/app.ts': '',
    'docs/jobs/steps.md': '',
  }
  const others = { 'test/shop/support/unused.ts': '', 'examples/shop-2/app.ts': '' }
  const usedBy = usesOf(new Map(Object.entries({ ...used, ...others })), /./)
  expect(usedBy(file)).toEqual(new Set(Object.keys(used)))
})
