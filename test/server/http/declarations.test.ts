import { Hono } from 'hono'
import { expect, expectTypeOf, it } from 'vitest'
import { integer } from '../../../src/base/api/json-schema.ts'
import { none, type Route, type Routes } from '../../../src/base/api/routes/route.ts'
import type { Db } from '../../../src/postgres/db/port.ts'
import { createGate } from '../../../src/server/http/auth.ts'
import type { NewWork } from '../../../src/server/http/context.ts'
import { asMillraceError, problemResponse } from '../../../src/server/http/problem.ts'
import { resource } from '../../../src/server/http/resource.ts'
import { createSystemPorts } from '../../../src/base/ports/system-ports.ts'

const route = {
  summary: 'Start a report',
  scopes: ['manage'],
  callers: ['keys'],
  wakes: 'all work',
  repeat: 'acts again',
  query: { days: integer },
  answers: none,
} satisfies Route
const name = 'POST /v1/reports/:report'
const declared = { [name]: route } satisfies Routes
const ports = createSystemPorts()
const rootKey = 'a-root-key-for-these-tests'
const keyed = { ports, db: {} as Db, gate: createGate({ db: {} as Db, rootKey, ports }) }
const done = (): Response => new Response(null, { status: 204 })

it('a declaration and a handler make an endpoint, which reports new work only after a success', async () => {
  const app = new Hono().onError((error) => problemResponse(asMillraceError(error)))
  const heard: NewWork[] = []
  const host = { ...keyed, onNewWork: (work: NewWork) => void heard.push(work) }
  resource(
    app,
    declared,
    { [name]: (c) => (c.req.param('report') === 'sales' ? done() : c.body(null, 409)) },
    host,
  )
  const statusOf = async (method: string, rest: string): Promise<number> =>
    (await app.request(`/v1/reports/${rest}`, { method, headers: { authorization: `Bearer ${rootKey}` } }))
      .status
  expect(await statusOf('POST', 'sales?day=1')).toBe(400)
  expect(await statusOf('GET', 'sales')).toBe(405)
  expect(await statusOf('POST', 'other')).toBe(409)
  expect(heard).toEqual([])
  expect(await statusOf('POST', 'sales?days=1')).toBe(204)
  expect(heard).toMatchObject([{ wakes: 'all work', streamIds: 'all' }])
})

it('a missing field, handler or wake does not compile', () => {
  expectTypeOf(route).toExtend<Route>()
  expectTypeOf<Omit<typeof route, 'scopes'>>().not.toExtend<Route>()
  expectTypeOf<Omit<typeof route, 'callers'>>().not.toExtend<Route>()
  expectTypeOf<Omit<typeof route, 'wakes'>>().not.toExtend<Route>()
  expectTypeOf<{ [name]: Omit<typeof route, 'repeat'> }>().not.toExtend<Routes>()
  expectTypeOf<{
    [name]: Omit<typeof route, 'callers'> & { callers: ['tenant keys'] }
  }>().not.toExtend<Routes>()
  // @ts-expect-error the host has no gate
  resource(new Hono(), declared, { [name]: done }, { ports, db: keyed.db })
  resource(
    new Hono(),
    { [name]: { ...route, callers: 'everyone' } },
    // @ts-expect-error a public route has no caller
    { [name]: (c) => c.json(c.caller) },
    keyed,
  )
  // @ts-expect-error the host has no database for the first responses
  resource(new Hono(), { [name]: { ...route, repeat: 'replays' } }, { [name]: done }, keyed)
  // @ts-expect-error the route has no handler
  resource(new Hono(), declared, {}, keyed)
  // @ts-expect-error the second handler has no route
  resource(new Hono(), declared, { [name]: done, 'GET /v1/reports': done }, keyed)
  // @ts-expect-error there is no host to report the work to
  resource(new Hono(), declared, { [name]: done })
  // @ts-expect-error the handler doesn't say which stream it wakes
  resource(new Hono(), { [name]: { ...route, wakes: 'stream' } }, { [name]: done }, keyed)
})
