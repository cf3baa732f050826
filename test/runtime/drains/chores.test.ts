import { expect, it } from 'vitest'
import { aroundStatements } from '../../../src/runtime/drains/around-statements.ts'
import { createCapacity } from '../../../src/runtime/drains/capacity.ts'
import { Chores } from '../../../src/runtime/drains/chores.ts'
import { createSystemPorts } from '../../../src/base/ports/system-ports.ts'
import { describeOnEveryDriver } from '../../postgres/contract/drivers.ts'

describeOnEveryDriver("a drain's clean-up", (given) => {
  it.each(['sweep', 'alerts'])(
    'counts each statement against its requests when Postgres refuses the task %s (D6)',
    async (task) => {
      const ports = createSystemPorts()
      const capacity = createCapacity(ports.clock, { budgetMs: 600_000, maxRequests: 50 })
      const before = capacity.allowance.left
      let statements = 0
      const refusingOnce = aroundStatements(given().db, (send) =>
        ++statements === 1 ? Promise.reject(Object.assign(new Error('refused'), { code: '23514' })) : send(),
      )
      await new Chores(refusingOnce, ports, capacity, () => {}).tidy({ [task]: true })
      expect({ statements, counted: before - capacity.allowance.left }).toEqual({ statements: 4, counted: 4 })
    },
  )
})
