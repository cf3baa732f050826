import { readAppSettings } from '../../../../src/admin/settings/app-settings.ts'
import type { Environment } from '../../../../src/admin/settings/settings.ts'
import { createSystemPorts } from '../../../../src/base/ports/system-ports.ts'
import type { Db } from '../../../../src/postgres/db/port.ts'
import { createDrains, type Drains } from '../../../../src/runtime/edge/drain-dispatcher.ts'
import { drainSetupOf } from '../../../../src/runtime/edge/drain-setup.ts'
import { createResources, type Resources } from '../../../../src/runtime/host/resources.ts'
import type { Deployment } from '../../../../src/work/jobs/deployment.ts'

/** Drains that run the jobs of a deployment, without `defineApp`. */
export function openJobDrains(
  db: Db,
  env: Environment,
  deployment: () => Promise<Deployment>,
): { resources: Resources; drains: Drains } {
  const resources = createResources({ settings: readAppSettings(env), ports: createSystemPorts(), db })
  return { resources, drains: createDrains(drainSetupOf(resources, env, { deployment })) }
}
