import { expect, it } from 'vitest'
import { extent } from './extent.ts'
import { describeInTurns } from './taking-turns.ts'

const casesOf: Record<string, number[]> = extent(
  { first: [1, 3, 4], second: [2, 4, 5] },
  { first: [1, 2, 3, 4, 5], second: [1, 2, 3, 4, 5] },
)
const ran: Record<string, number[]> = { first: [], second: [] }

describeInTurns(['first', 'second'], 'the %s way', (way, it) => {
  function expectTurn(n: number): void {
    ran[way]!.push(n)
    expect(casesOf[way]).toContain(n)
  }
  it('has the turn of a single case', () => expectTurn(1))
  it.for([2, 3])('has the turn of the case %i of `for`', (n) => expectTurn(n))
  it.inEveryWay('has a case that takes no turn', () => expectTurn(4))
  it.each([5])('has the turn of the case %i of `each`', (n) => expectTurn(n))
})

it('has run each case in one way, and in the full form in both', () => {
  expect(ran).toEqual(casesOf)
})
