import type { Hono } from 'hono'
import type { Db } from '../../../../src/postgres/db/port.ts'
import { createApp } from '../../../../src/server/http/app.ts'
import { workRoutes } from '../../../../src/server/http/work-routes.ts'
import { createSystemPorts } from '../../../../src/base/ports/system-ports.ts'
import { sealer } from '../../../support/encryption.ts'

export const rootKey = 'Root-key-0123456789'

export async function appOn(db: Db): Promise<Hono> {
  return createApp({ db, rootKey, ports: createSystemPorts(), targetPolicy: {}, sealer, workRoutes })
}
