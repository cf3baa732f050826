import type { Millrace } from 'millrace'
import type { App, AppStream } from 'millrace/app'
import { z } from 'zod'

const Booking = z.object({
  id: z.string(),
  /** Grows with each change. */
  version: z.number(),
  /** Tenants, such as `['user_1', 'team_7', 'org_123']`. The first never changes. */
  owners: z.array(z.string()),
  /** The page that it was booked on, which a webhook can filter by. */
  page: z.string(),
  startsAt: z.string(),
})
export type Booking = z.infer<typeof Booking>
export type Change = 'booking.created' | 'booking.moved' | 'booking.cancelled'
type Transaction = Parameters<Parameters<Millrace['transaction']>[0]>[0]

function copiesOf(type: string, data: Booking) {
  const tenants = [...new Set(data.owners)]
  return tenants.map((tenant) => ({ type, tenant, key: data.id, data }))
}

/** Publishes the original to `bookings`, and a copy for each owner to `events`. */
export async function announce(
  store: Millrace,
  tx: Transaction,
  type: Change,
  data: Booking,
): Promise<void> {
  const options = { tx, idempotencyKey: `${data.id}:${data.version}` }
  const original = { type, tenant: data.owners[0], key: data.id, data }
  await store.stream('bookings').publish(original, options)
  await store.stream('events').publishMany(copiesOf(type, data), options)
}

/** Declares `bookings`, and the job that tells the owners when a meeting starts. */
export function declareBookings(
  app: App,
  events: Pick<AppStream, 'publishMany'>,
): void {
  const bookings = app.stream('bookings', {
    events: {
      'booking.created': Booking,
      'booking.moved': Booking,
      'booking.cancelled': Booking,
    },
  })

  app.job(
    'meeting-start',
    {
      on: bookings.on('booking.created', 'booking.moved'),
      runOptions: ({ data }) => ({ at: new Date(data.startsAt) }),
      cancelOn: bookings.on('booking.moved', 'booking.cancelled'),
    },
    ({ data, step }) =>
      step.run('publish', async ({ idempotencyKey }) => {
        const copies = copiesOf('meeting.started', data)
        await events.publishMany(copies, { idempotencyKey })
      }),
  )
}
