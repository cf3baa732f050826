import { acquireBody, renewBody, releaseBody } from '../../../base/api/bodies.ts'
import { parseBody } from '../../../base/api/parse-body.ts'
import type { lockRoutes } from '../../../base/api/routes/locks.ts'
import { pageOf } from '../../../postgres/db/page-of.ts'
import { invalidInput, MillraceError } from '../../../base/errors/millrace-error.ts'
import { acquireLock } from '../../../work/locks/acquire.ts'
import { releaseLock, renewLock } from '../../../work/locks/hold.ts'
import { lockLost } from '../../../work/locks/lock.ts'
import { listLocks, readLock } from '../../../work/locks/read-lock.ts'
import { assertSharedName } from '../../../base/names/names.ts'
import { readJsonObject } from '../body.ts'
import type { AppOptions } from '../context.ts'
import { inPlace } from '../places.ts'
import { pageLimit, single } from '../query.ts'
import { dbOf } from '../repeats.ts'
import type { Handlers } from '../resource.ts'
import type { RouteContext } from '../route-context.ts'

/** The same limit as for reads that wait, because proxies close silent connections. */
export const maxWaitMs = 30_000

export function lockHandlers({ db, ports }: AppOptions): Handlers<typeof lockRoutes> {
  return {
    async 'GET /v1/locks'(c, query) {
      const limit = pageLimit(query)
      const found = await listLocks(db, { after: single(query, 'cursor') ?? '', limit: limit + 1 })
      const { page: locks, next } = pageOf(found, limit, ({ name }) => name)
      return c.json({ locks, next })
    },
    async 'POST /v1/locks/:name'(c) {
      const wanted = parseBody(acquireBody, await readJsonObject(c.req.raw))
      if ((wanted.waitMs ?? 0) > maxWaitMs) throw invalidInput('waitMs', `must be at most ${maxWaitMs}`)
      const name = c.req.param('name')
      const lock = await inPlace(c, wanted.waitMs, (signal) =>
        acquireLock(dbOf(c, db), ports, name, { ...wanted, signal }),
      )
      if (lock === null) throw new MillraceError('CONFLICT', `another client holds the lock "${name}"`)
      return c.json(lock)
    },
    async 'PUT /v1/locks/:name'(c) {
      const name = nameOf(c)
      const { token, ttlMs } = parseBody(renewBody, await readJsonObject(c.req.raw))
      const until = await renewLock(db, { name, token }, { ttlMs })
      if (until === null) throw lockLost(name)
      return c.json({ until })
    },
    async 'DELETE /v1/locks/:name'(c) {
      const name = nameOf(c)
      const { token } = parseBody(releaseBody, await readJsonObject(c.req.raw))
      if (!(await releaseLock(db, { name, token }))) throw lockLost(name)
      return c.body(null, 204)
    },
    /** If a lock was never acquired, or not lately, it counts as free. */
    async 'GET /v1/locks/:name'(c) {
      const name = c.req.param('name')
      return c.json((await readLock(db, name)) ?? { name, held: false, fence: null, until: null })
    },
  }
}

function nameOf(c: RouteContext<'/v1/locks/:name'>): string {
  const name = c.req.param('name')
  assertSharedName('lock', name)
  return name
}
