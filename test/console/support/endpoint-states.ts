import { expect } from 'vitest'
import type { Random } from '../../support/random.ts'
import type { TestConsole } from './console.ts'

export const states = ['healthy', 'retrying', 'blocked', 'dead letters', 'paused', 'disabled'] as const
export type State = (typeof states)[number]
export type Fate = 'skipped' | 'delivered' | 'dead' | 'retrying' | 'blocked' | 'unread'

export interface SentEvent {
  offset: number
  /** No other event has it. */
  type: string
  key: string
  fate: Fate
}

export interface Scene {
  id: string
  /** The name of its stream too. */
  tenant: string
  state: State
  /** Oldest first. */
  events: SentEvent[]
  /** What the endpoint has got since it was mended, in that order. */
  got(): SentEvent[]
}

const fates: Record<State, Fate[]> = {
  healthy: [],
  retrying: ['retrying'],
  blocked: ['retrying', 'blocked'],
  'dead letters': ['dead', 'retrying', 'blocked'],
  paused: ['retrying', 'blocked', 'unread'],
  disabled: ['dead', 'retrying', 'blocked', 'unread'],
}

let made = 0

/** Brings a new webhook into a state with real failures, and then mends its endpoint. No retry is due for an hour. */
export async function arrange({ client, world }: TestConsole, state: State, random: Random): Promise<Scene> {
  const { webhooks } = client
  const { receiver } = world
  const tenant = `customer-${++made}`
  const url = `${receiver.url}/${tenant}`
  const { id } = await webhooks.create({
    stream: tenant,
    tenant,
    url,
    scheduleMs: [0, 3_600_000],
    paused: true,
  })
  const keys = ['a', 'b', 'c'].slice(0, random.whole(2, 3))
  const events: SentEvent[] = []
  for (const fate of ['skipped', 'delivered', ...fates[state]] as const) {
    receiver.answer({ status: fate === 'delivered' ? 200 : 500 })
    if (fate === 'unread') await webhooks.pause(id)
    const isHead = fate === 'dead' || fate === 'retrying'
    const chosen = isHead ? keys : Array.from({ length: random.whole(1, 4) }, () => random.pick(keys))
    for (const key of chosen) {
      const type = `e${events.length}.happened`
      const { offset } = await client.stream(tenant).publish({ type, tenant, key, data: 1 })
      events.push({ offset, type, key, fate })
    }
    if (fate === 'skipped') await webhooks.resume(id, { skipWaiting: true })
    else if (fate !== 'unread')
      await expect
        .poll(() => webhooks.get(id))
        .toMatchObject(
          fate === 'delivered' ? { unread: 0 } : { [isHead ? 'retrying' : 'blocked']: chosen.length },
        )
    if (fate === 'dead')
      for (const { offset } of events.slice(-keys.length)) await webhooks.giveUp(id, offset)
  }
  if (state === 'disabled')
    await world.sql(`update millrace.webhooks set state = 'disabled' where id = $1`, [id])
  receiver.answer({})
  const before = receiver.requests.length
  const got = (): SentEvent[] =>
    receiver.requests
      .slice(before)
      .flatMap(({ path, body }) =>
        events.filter(({ type }) => path === `/${tenant}` && body.includes(`"${type}"`)),
      )
  return { id, tenant, state, events, got }
}
