import { expect, it } from 'vitest'
import type { Db } from '../../../src/postgres/db/port.ts'
import { createFront } from '../../../src/server/databases/front.ts'
import { MillraceError } from '../../../src/base/errors/millrace-error.ts'
import type { Gate } from '../../../src/server/http/auth.ts'
import { problemResponse } from '../../../src/server/http/problem.ts'
import { createSystemPorts } from '../../../src/base/ports/system-ports.ts'
import { createDrivenClock } from '../../support/clock.ts'

it('a request that has waited for a tenant to move goes after it, however late that is', async () => {
  const clock = createDrivenClock()
  let askedAt: number | undefined
  let lives = 'home'
  const refuse = (code: 'TENANT_MOVING' | 'TENANT_ELSEWHERE') =>
    problemResponse(new MillraceError(code, code))
  const apps: Record<string, () => Response> = {
    home: () => {
      askedAt ??= clock.now()
      if (clock.now() < askedAt + 5_000) return refuse('TENANT_MOVING')
      lives = 'eu'
      return refuse('TENANT_ELSEWHERE')
    },
    eu: () => new Response('{}', { status: 201 }),
  }
  const gate: Gate = {
    middleware: async (c, next) => {
      c.set('grant', { keyId: null, scopes: ['publish'], streamPrefix: null, tenant: null })
      await next()
    },
    identify: () => Promise.resolve(null),
    stands: () => Promise.resolve(true),
    forget() {},
  }
  const front = createFront({
    databases: new Map([
      ['home', {} as Db],
      ['eu', {} as Db],
    ]),
    directory: { find: (tags) => Promise.resolve(tags.map(() => lives)), forget() {} },
    ports: { ...createSystemPorts(), clock },
    gate,
    allowedOrigins: [],
    tenantClaim: null,
    appOf: (name) => ({ fetch: () => apps[name]!() }),
  })
  const body = JSON.stringify({ type: 't', tenant: 'acme', data: 1 })
  const headers = { 'content-type': 'application/json' }
  const url = 'http://millrace.test/v1/streams/orders/events'
  const answer = Promise.resolve(front.fetch(new Request(url, { method: 'POST', headers, body })))
  let status: number | undefined
  void answer.then((one) => (status = one.status))
  while (status === undefined) {
    await clock.advance(50)
    await new Promise((resolve) => setImmediate(resolve))
  }
  expect(status).toBe(201)
})
