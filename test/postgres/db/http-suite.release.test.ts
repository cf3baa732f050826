import { createSystemPorts } from '../../../src/base/ports/system-ports.ts'
import { createNodePostgresDb } from '../../../src/postgres/db/drivers/node-postgres.ts'
import { createApp } from '../../../src/server/http/app.ts'
import { workRoutes } from '../../../src/server/http/work-routes.ts'
import { httpSuite } from '../../server/http/suite/http-suite.ts'
import { createRuntimeRole } from '../../support/runtime-role.ts'
import { alterDatabase, unusualSettings } from './settings/unusual-settings.ts'
import { plantTraps } from './support/traps.ts'
import { sealer } from '../../support/encryption.ts'

const rootKey = 'Root-key-0123456789'

httpSuite('the HTTP API with only the printed grants, unusual settings and planted functions', async () => {
  const role = await createRuntimeRole()
  await plantTraps(role.ownerUrl)
  await alterDatabase(role.ownerUrl, unusualSettings)
  const asRole = createNodePostgresDb({ url: role.url })
  const db = createNodePostgresDb({ url: role.ownerUrl })
  const ports = createSystemPorts()
  const app = createApp({ db: asRole, rootKey, ports, targetPolicy: {}, sealer, workRoutes })
  return {
    fetch: async (request) => app.fetch(request),
    db,
    rootKey,
    async close() {
      await Promise.all([asRole.close(), db.close()])
      await role.drop()
    },
  }
})
