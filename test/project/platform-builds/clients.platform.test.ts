import { expect, it } from 'vitest'
import { useProject } from '../../postgres/orms/support/other-project.ts'
import { platformVersions } from '../../postgres/orms/support/versions.ts'
import { withNewerNode } from './support/newer-node.ts'

const project = useProject(platformVersions, [], withNewerNode())

it('Q3 R2: the newest clients pass the contract, and calls join the batch of each Drizzle driver', async () => {
  const files = ['transactions.ci', 'app', 'other-batches'].map(
    (name) => `test/postgres/orms/${name}.test.ts`,
  )
  const printed = await project.runContract(files)
  expect(printed).toMatch(/✓.*can be joined by Prisma 8/)
  expect(printed).toMatch(/✓.*db.batch of drizzle-orm\/netlify-db/)
})

it('R2 R6: Prisma 8 works in transaction steps', async () => {
  const files = ['test/work/steps/transactions.ci.test.ts', 'test/work/steps/pools.release.test.ts']
  expect(await project.runTests([...files, '-t', 'Prisma'])).toMatch(/✓.*Prisma, serializable/)
})

it('C1 R2: they run correct programs as without Millrace, and give careless ones exact rows or an error', async () => {
  const files = ['oracle', 'lent-transactions'].map((name) => `test/postgres/orms/${name}.slow.test.ts`)
  const printed = await project.runTests([...files, '-t', 'Prisma|Kysely|Sequelize|MikroORM'])
  expect(printed).toMatch(/✓.*correct programs with Prisma/)
  expect(printed).toMatch(/✓.*a consumer with Prisma/)
})

it('they fit the published types', async () => {
  expect(await project.compile('newest.ts')).toBe('')
})
