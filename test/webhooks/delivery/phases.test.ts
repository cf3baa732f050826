import { describe, expect, it } from 'vitest'
import { ended, moves, releasing, stopping, working } from '../../../src/webhooks/engine/lane/phase.ts'
import type { Phase } from '../../../src/webhooks/engine/lane/phase.ts'

/** Each move that is allowed in the phase, and where it leads. */
function movesFrom(phase: Phase): Record<string, string> {
  const allowed = Object.entries(moves).filter(([, { from }]) => from.includes(phase))
  return Object.fromEntries(allowed.map(([name, { to }]) => [name, to.name]))
}

describe('a lane', () => {
  it('sends less with each phase', () => {
    const sends = [working, stopping, releasing, ended].map((phase) => phase.sends)
    expect(sends).toEqual(['all', 'earlier', 'nothing', 'nothing'])
  })

  it('only goes back to work while it releases its lease', () => {
    expect(Object.values(moves).filter(({ to }) => to === working)).toEqual([moves.resume])
    expect(moves.resume.from).toEqual([releasing])
  })

  it('only starts to finish while it works, so a second stop adds nothing to send', () => {
    expect(moves.finish).toEqual({ from: [working], to: stopping })
  })

  it('can halt, release its lease or end while it may send', () => {
    for (const phase of [working, stopping])
      expect(movesFrom(phase)).toMatchObject({ halt: 'stopping', release: 'releasing', end: 'ended' })
  })

  it('stays ended, also if a flush is answered after its lease was lost', () => {
    expect(movesFrom(ended)).toEqual({})
  })
})
