import { describe, expect, it } from 'vitest'
import { Places, type Host } from '../../src/webhooks/engine/limits.ts'
import { createDrivenClock } from '../support/clock.ts'

/** Both places are taken: one by the host `busy`, and one by another. */
function start() {
  const clock = createDrivenClock()
  const places = new Places({ clock, total: 2, perHost: 2 })
  const busy = places.hold('busy')
  const [own, other] = [places.take(busy)!, places.take(places.hold('other'))!]
  const served: string[] = []
  function wait(...hosts: Host[]): void {
    for (const host of hosts) places.await(host, () => served.push(host.name) > 0)
  }
  return { places, busy, own, other, served, wait }
}

describe('a place that becomes free', () => {
  it('goes to a webhook without one before another gets a second', () => {
    const { places, busy, own, other, served, wait } = start()
    wait(busy, places.hold('new'))
    expect(places.waitingHosts).toBe(1)
    places.leave(other)
    places.leave(own)
    expect(served).toEqual(['new', 'busy'])
  })

  it('becomes a second place if nobody else waits', () => {
    const { places, busy, other, served, wait } = start()
    wait(busy)
    places.leave(other)
    expect(served).toEqual(['busy'])
  })

  it('goes in turn to a webhook that shares its host with a busy one (W4)', () => {
    const { places, other, served, wait } = start()
    wait(places.hold('busy'), places.hold('new'))
    places.leave(other)
    expect(served).toEqual(['busy'])
  })

  it('goes to a webhook whose request has ended before those that came later', () => {
    const { places, busy, own, other, served, wait } = start()
    wait(busy, places.hold('earlier'))
    places.leave(own)
    wait(places.hold('later'))
    places.leave(other)
    expect(served).toEqual(['earlier', 'busy'])
  })
})
