import { expect, it } from 'vitest'
import { queueLimits } from '../../../src/base/api/queue.ts'
import { sourceOf } from '../../support/source-of.ts'

const names = queueLimits.flatMap(({ name, inPeriod }) => [name, inPeriod ?? []].flat())
const columnOf = (name: string): string => name.replace(/[A-Z]/g, '_$&').toLowerCase()

it('declare_queue.sql stores each limit of the table, in the column of its name', () => {
  const source = sourceOf('drizzle/functions/jobs/declare_queue.sql')
  const stored = source.matchAll(/"declared_value"\('(\w+)', p_new, p_old,[^)]*?q\.(\w+)/g)
  expect(Object.fromEntries(Array.from(stored, ([, name, column]) => [name, column]))).toEqual(
    Object.fromEntries(names.map((name) => [name, columnOf(name)])),
  )
})

it('a function in drizzle/functions/queues reads each limit', () => {
  const source = sourceOf('drizzle/functions/queues')
  expect(names.filter((name) => !new RegExp(`\\.${columnOf(name)}\\b`).test(source))).toEqual([])
})

it('docs/reference/jobs.md lists each limit', () => {
  const docs = sourceOf('docs/reference/jobs.md')
  expect(queueLimits.map(({ name }) => name).filter((name) => !docs.includes(`\`${name}\``))).toEqual([])
})
