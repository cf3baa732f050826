import { expect, it } from 'vitest'
import { silentLog } from '../../../src/base/ports/system-ports.ts'
import type { Ring } from '../../../src/runtime/doorbell/ring.ts'
import { mergeRings } from '../../../src/runtime/edge/merge-rings.ts'
import { createDrivenClock } from '../../support/clock.ts'

const target = { url: 'https://forwarder.example', secret: '5c0e8b1f7a3d9462be07c4f1a8' }

/** One that has just answered two rings, and listens. */
async function besideForwarder() {
  const clock = createDrivenClock()
  const forwarder = { mode: 'listening', bodies: [] as unknown[] }
  const fetch: typeof globalThis.fetch = async (_url, init) => {
    forwarder.bodies.push(init!.body)
    if (forwarder.mode === 'refusing') throw new Error('connection refused')
    if (forwarder.mode === 'silent')
      await new Promise((_resolve, reject) => init!.signal!.addEventListener('abort', reject))
    return Response.json({ mode: forwarder.mode }, { status: 202 })
  }
  const ring = mergeRings(target, { clock, fetch, log: silentLog }, () => 30_000)
  await ring({ streamIds: [1] })
  await ring({ streamIds: [1] })
  forwarder.bodies = []
  const burst = (): Promise<boolean>[] => [1, 2, 3, 4, 5, 6].map((id) => ring({ streamIds: [id] }))
  return { clock, forwarder, ring, burst }
}

it.each([
  ['listening', true, 150],
  ['refusing', false, 150],
  ['silent', false, 3_000],
])(
  'W1: a burst shares one last ring, and each publish learns that the forwarder is %s',
  async (mode, isAlive, ms) => {
    const { clock, forwarder, burst } = await besideForwarder()
    forwarder.mode = mode
    const answers: boolean[] = []
    for (const answer of burst()) void answer.then((one) => answers.push(one))
    await clock.advance(125)
    await expect.poll(() => forwarder.bodies).toEqual(['{"streamIds":[1,2,3,4,5,6]}'])
    await clock.advance(ms - 125)
    expect(answers).toEqual(Array(6).fill(isAlive))
    expect(clock.pending()).toBe(0)
  },
)

it('under steady load, a ring follows every 125 ms', async () => {
  const { clock, forwarder, burst } = await besideForwarder()
  for (let rings = 1; rings <= 3; rings++) {
    void burst()
    await clock.advance(125)
    await expect.poll(() => forwarder.bodies).toHaveLength(rings)
  }
})

it.each(['sleeping', 'polling', 'degraded', 'refusing'])(
  'N6: once a forwarder is %s, each publish rings at once',
  async (mode) => {
    const { forwarder, ring, burst } = await besideForwarder()
    forwarder.mode = mode
    await ring({ streamIds: 'all' })
    await Promise.all(burst())
    expect(forwarder.bodies).toHaveLength(7)
  },
)

it('N6: after ten quiet seconds, in which it may have gone to sleep, each publish rings at once', async () => {
  const { clock, forwarder, burst } = await besideForwarder()
  await clock.advance(10_000)
  await Promise.all(burst())
  expect(forwarder.bodies).toHaveLength(6)
})

it('other writes ring a forwarder that listens at once', async () => {
  const { forwarder, ring } = await besideForwarder()
  const rings: Ring[] = [{ streamIds: 'all' }, { streamIds: 'all', isOnlyQueues: true }]
  await Promise.all(rings.map(ring))
  expect(forwarder.bodies).toEqual(['', ''])
})
