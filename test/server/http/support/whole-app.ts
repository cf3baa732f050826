import type { Hono } from 'hono'
import { createApp } from '../../../../src/server/http/app.ts'
import type { AppOptions } from '../../../../src/server/http/context.ts'
import { docRoutes } from '../../../../src/server/http/openapi/doc-routes.ts'
import { receiverRoutes } from '../../../../src/server/http/handlers/receiver.ts'
import { workRoutes } from '../../../../src/server/http/work-routes.ts'
import { mcpRoutes } from '../../../../src/server/mcp/mcp-routes.ts'
import { createSystemPorts } from '../../../../src/base/ports/system-ports.ts'
import { readSettings } from '../../../../src/admin/settings/settings.ts'
import { sealer } from '../../../support/encryption.ts'

export const rootKey = 'a-root-key-for-these-tests'

/** An app with all optional routes. It delivers nothing. */
export function wholeApp(options: Pick<AppOptions, 'db'> & Partial<AppOptions>): Hono {
  return createApp({
    rootKey,
    ports: createSystemPorts(),
    targetPolicy: {},
    sealer,
    workRoutes,
    receiverRoutes,
    docRoutes: docRoutes('1.2.3'),
    mcpRoutes: mcpRoutes(readSettings({}).mcp),
    ...options,
  })
}
