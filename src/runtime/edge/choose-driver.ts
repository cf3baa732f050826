import { lru } from 'tiny-lru'
import { createNeonHttpDb } from '../../postgres/db/drivers/neon-http.ts'
import type { Db } from '../../postgres/db/port.ts'
import type { Ports } from '../../base/ports/ports.ts'
import { readAppSettings } from '../../admin/settings/app-settings.ts'
import type { Environment } from '../../admin/settings/settings.ts'
import { createEdge, type Edge, type EdgeOptions } from './create-edge.ts'
import { databaseOf, openForFunctions, type OpenDb } from './open-database.ts'

/** The edge app, with a database for your own routes. */
export interface EdgeApp extends Edge {
  /**
   * The database of an environment, for `createMillrace({ db })`: over HTTP on Neon, and over TCP anywhere else. It
   * connects with the first call, any request may use it, and you don't have to close it. On Neon, it has `batch`,
   * but no `transaction`. If you passed `openDb`, this returns what that opens.
   *
   * @throws INVALID_SETTING with the name of the variable; a missing DATABASE_URL only fails the first call
   */
  db(env: Environment): Db
}

/** Bounds the memory of an app whose passwords are short-lived tokens. Forgotten pools close when they are idle. */
const maxKnown = 1000

/** Creates the edge app of a runtime, which passes its way to reach databases that aren't on Neon. */
export function createEdgeApp(ports: Ports, options: EdgeOptions, openOther: OpenDb): EdgeApp {
  // separate connections, so that the app's own transactions never keep a drain from saving its outcomes
  const forEdge = options.openDb ?? byAddress(openOther)
  const forLibrary = (options.openDb as OpenDb | undefined) ?? byAddress(openOther)
  return {
    ...createEdge(ports, { ...options, openDb: forEdge }),
    db: (env) => forLibrary(databaseOf(env, readAppSettings(env))),
  }
}

/** Opens each database once, even for an app that makes a new `env` or a new store for each request. */
function byAddress(openOther: OpenDb): OpenDb {
  const known = lru<Db>(maxKnown)
  return (options) => {
    const key = JSON.stringify(options)
    if (!known.has(key)) known.set(key, openForFunctions(options, createNeonHttpDb, openOther))
    return known.get(key)!
  }
}
