// `npm run typecheck` checks these.
import { expectTypeOf, it } from 'vitest'
import { z } from 'zod'
import { defineApp, type EventJob } from '../../src/app/node-app.ts'

const app = defineApp<{ PLAN: string }>()
const Installed = z.object({
  org: z.string(),
  seats: z.number(),
  live: z.boolean(),
  test: z.boolean().optional(),
})
const events = app.stream('events', {
  events: { installed: Installed, removed: z.object({ by: z.string() }) },
})
const on = events.on('installed')

it('types what runOptions gets and returns', () => {
  app.job(
    'typed',
    {
      on,
      runOptions({ data, event, env }) {
        expectTypeOf([event.type, env.PLAN] as const).toEqualTypeOf<readonly ['installed', string]>()
        return data.live && data.org && data.seats && { dedupeKey: data.org, dedupeMode: 'replace' }
      },
    },
    () => {},
  )
  const filter = app.job('filter', { on, runOptions: async ({ data }) => data.live }, () => 1)
  expectTypeOf(filter).toEqualTypeOf<EventJob<number>>()
  app.job(
    'input',
    {
      on,
      input: z.object({ id: z.string() }),
      runOptions: ({ data, event }) => ({ key: data.id + event.offset }),
    },
    () => {},
  )
  // @ts-expect-error undefined would fail the run
  app.job('optional', { on, runOptions: ({ data }) => data.test && { priority: 1 } }, () => {})
  // @ts-expect-error a key is a string
  app.job('number', { on, runOptions: ({ data }) => ({ key: data.seats }) }, () => {})
})

it('types cancelKey by the events of cancelOn', () => {
  const cancelOn = events.on('removed')
  const job = app.job('event', { on, cancelOn, cancelKey: ({ data }) => data.by }, ({ data }) => data.org)
  expectTypeOf(job).toEqualTypeOf<EventJob<string>>()
  app.job(
    'sent',
    { input: z.string(), cancelOn, cancelKey: ({ data }) => data.by },
    ({ data }) => data.length,
  )
  app.job(
    'both',
    {
      cancelOn: [cancelOn, on],
      cancelKey: ({ event }) => (event.type === 'removed' ? event.data.by : event.data.org),
    },
    () => {},
  )
  // @ts-expect-error that is a field of the other event
  app.job('wrong', { on, cancelOn, cancelKey: ({ data }) => data.org }, () => {})
})
