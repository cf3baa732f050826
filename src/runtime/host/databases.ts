import type { DatabaseState } from '../../base/api/databases.ts'
import { createFront, type DatabaseApp, type FrontOptions } from '../../server/databases/front.ts'
import { createDirectory, homeOf, type Databases } from '../../server/databases/placements.ts'
import { createGate } from '../../server/http/auth.ts'
import { pathBelow } from '../../server/http/path-below.ts'
import type { AppOptions } from '../../server/http/context.ts'
import { required } from '../../admin/settings/settings.ts'
import type { Resources } from './resources.ts'

/** The options of {@link routeDatabases}. */
export interface RoutingSetup extends Pick<Resources, 'settings' | 'ports'> {
  databases: Databases
  /** How wakes arrive from a database; null: no process listens to it. */
  modeOf(name: string): DatabaseState['mode']
}

/** Several databases behind one address. */
export interface Routing {
  /** The options that the APIs of all databases share. */
  shared: Pick<AppOptions, 'gate' | 'home' | 'databases'>
  /** Passes each request to the API of its tenant's database, and a ring to the one that it names. */
  front(apps: Pick<FrontOptions, 'appOf' | 'sharedApp' | 'basePath'>): DatabaseApp
}

/** @throws INVALID_SETTING without a root key */
export function routeDatabases({ databases, settings, ports, modeOf }: RoutingSetup): Routing {
  const [homeName, home] = homeOf(databases)
  const gate = createGate({
    db: home,
    rootKey: required(settings.rootKey, 'MILLRACE_ROOT_KEY'),
    ports,
    publicUrl: settings.publicUrl,
  })
  const states = (): DatabaseState[] =>
    Array.from(databases.keys(), (name) => ({ name, home: name === homeName, mode: modeOf(name) }))
  return {
    shared: { gate, home, databases: states },
    front(apps) {
      const { allowedOrigins, mcp } = settings
      const directory = createDirectory(databases, ports.clock)
      const front = createFront({
        ...{ ...apps, databases, directory, ports, gate, allowedOrigins },
        tenantClaim: mcp.tenantClaim === 'none' ? null : mcp.tenantClaim,
      })
      const pathOf = pathBelow(apps.basePath ?? '')
      return {
        async fetch(request, ...rest) {
          if (pathOf(request) !== '/doorbell') return front.fetch(request, ...rest)
          const name = new URL(request.url).searchParams.get('database') ?? ''
          return (await apps.appOf(databases.has(name) ? name : homeName)).fetch(request, ...rest)
        },
      }
    },
  }
}
