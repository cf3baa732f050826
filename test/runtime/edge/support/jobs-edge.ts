import type { ExecutionContext } from 'hono'
import { readAppSettings } from '../../../../src/admin/settings/app-settings.ts'
import type { Environment } from '../../../../src/admin/settings/settings.ts'
import type { Ports } from '../../../../src/base/ports/ports.ts'
import type { EdgeOptions } from '../../../../src/runtime/edge/create-edge.ts'
import { createDrains } from '../../../../src/runtime/edge/drain-dispatcher.ts'
import { drainSetupOf } from '../../../../src/runtime/edge/drain-setup.ts'
import { databaseOf } from '../../../../src/runtime/edge/open-database.ts'
import { createApi } from '../../../../src/runtime/host/api.ts'
import { deliverTo } from '../../../../src/runtime/host/dispatcher.ts'
import { createResources } from '../../../../src/runtime/host/resources.ts'
import type { Deployment } from '../../../../src/work/jobs/deployment.ts'
import type { Handlers } from './driven-app.ts'

/** Like `createEdge`, for one invocation, whose drains also run the jobs of a deployment. */
export function createJobsEdge(
  ports: Ports,
  env: Environment,
  deployment: Promise<Deployment>,
  { openDb, openSender, limits }: Required<Pick<EdgeOptions, 'openDb' | 'openSender' | 'limits'>>,
): Handlers {
  const settings = readAppSettings(env, ports.log)
  const address = databaseOf(env, settings)
  const db = openDb({ ...address, url: address.url! })
  const resources = createResources({ settings, ports, db, openSender })
  const setup = drainSetupOf(resources, env, { limits, deployment: () => deployment })
  const drains = createDrains(setup)
  return {
    fetch: async (request, _env, invocation) =>
      (await createApi(setup, drains, { basePath: '' })).fetch(request, env, invocation as ExecutionContext),
    deliver: (_env, waitUntil) =>
      deliverTo({ wake: (work) => drains.wake(work), isNeeded: () => true }, waitUntil),
    drainAll: (_env, budgetMs) => drains.drainAll(budgetMs),
    drainWakes: (_env, bodies, budgetMs) => drains.drainWakes(bodies, budgetMs),
  }
}
