// Runs examples/bookings, whose events have several owners.
import { describe, expect, it } from 'vitest'
import * as example from '../../../examples/bookings/bookings.ts'
import type { App } from '../../../src/app/entries/node-app.ts'
import type { DrivenPlatform } from '../../runtime/edge/support/driven-platform.ts'
import { usePlatform } from '../../runtime/edge/support/use-platform.ts'
import { startEventApp, ways } from '../../work/jobs/support/event-app.ts'

const start = usePlatform()
const minuteMs = 60_000

function declare(app: App): void {
  const events = app.stream('events')
  example.declareBookings(app, {
    publishMany: (async (...given: Parameters<typeof events.publishMany>) => {
      const { replayed } = await events.publishMany(...given)
      if (!replayed) throw new Error('it fails after the publish, and is retried')
    }) as never,
  })
}

function announce(
  { store }: DrivenPlatform,
  type: example.Change,
  data: example.Booking,
  fails = false,
): Promise<void> {
  return store.transaction(async (tx) => {
    await example.announce(store, tx, type, data)
    if (fails) throw new Error('rolled back')
  })
}

function bookingOf({ time }: DrivenPlatform, id: string, inMs: number, version = 1): example.Booking {
  const startsAt = new Date(time.clock.date().getTime() + inMs).toISOString()
  return { id, owners: ['user_1', 'team_1', 'org_1', 'team_1'], version, page: 'intro', startsAt }
}

function received({ endpoints }: DrivenPlatform, wanted: string): string[] {
  const bodies = endpoints.arrivals.map(({ to, body }) => ({ to, ...JSON.parse(body) }))
  return bodies.flatMap(({ to, type, data }) => (type === wanted ? [`${to} ${data.id}`] : [])).toSorted()
}

describe.each(ways)('in %s', (_name, way) => {
  it('gives one event to the endpoints of a user, a team and an organisation, and to a job, once each', async () => {
    const { platform, runs } = await startEventApp(start, way, declare)
    for (const name of ['user', 'team', 'org'])
      await platform.webhook(name, { stream: 'events', tenant: `${name}_1` })
    await platform.webhook('page', {
      stream: 'events',
      tenant: 'user_1',
      filter: { data: { page: ['demo'] } },
    })
    await platform.webhook('stranger', { stream: 'events', tenant: 'team_2' })
    await platform.webhook('platform', { stream: 'bookings' })
    const booking = bookingOf(platform, 'a', 60 * minuteMs)
    await expect(announce(platform, 'booking.created', { ...booking, id: 'b' }, true)).rejects.toThrow(
      'rolled back',
    )
    await announce(platform, 'booking.created', booking)
    await announce(platform, 'booking.created', booking)
    await announce(platform, 'booking.created', { ...booking, id: 'c', page: 'demo', owners: ['user_1'] })
    await platform.advance(3_000)
    expect(received(platform, 'booking.created')).toEqual([
      ...['org a', 'page c', 'platform a', 'platform c', 'team a', 'user a', 'user c'],
    ])
    expect(await runs('meeting-start')).toHaveLength(2)

    await platform.time.finish(platform.store.tenants.erase('user_1'))
    const copies = ['user_1', 'team_1', 'org_1'].map((tenant) => ({
      type: 'booking.created',
      tenant,
      key: 'a',
      data: booking,
    }))
    await platform.store.stream('events').publishMany(copies, { idempotencyKey: 'a:1' })
    expect(
      await platform.sql(`select tenant from millrace.events where type <> 'webhook.created' order by 1`),
    ).toEqual([{ tenant: 'org_1' }, { tenant: 'team_1' }])
    expect(await runs('meeting-start')).toEqual([])
  })

  it('announces the start of a meeting once, at its last time, unless it was cancelled', async () => {
    const { platform } = await startEventApp(start, way, declare)
    for (const name of ['user', 'team'])
      await platform.webhook(name, { stream: 'events', tenant: `${name}_1` })
    for (const id of ['kept', 'moved', 'cancelled'])
      await announce(platform, 'booking.created', bookingOf(platform, id, minuteMs))
    await platform.advance(3_000)
    await announce(platform, 'booking.moved', bookingOf(platform, 'moved', 2 * minuteMs, 2))
    await announce(platform, 'booking.cancelled', bookingOf(platform, 'cancelled', 0, 2))
    await platform.advance(50_000)
    expect(received(platform, 'meeting.started')).toEqual([])
    await platform.advance(minuteMs)
    expect(received(platform, 'meeting.started')).toEqual(['team kept', 'user kept'])
    await platform.advance(minuteMs)
    expect(received(platform, 'meeting.started')).toEqual([
      'team kept',
      'team moved',
      'user kept',
      'user moved',
    ])
  })
})
