import type { NeonFetchOptions } from '../../postgres/db/drivers/neon-http.ts'
import type { Environment, Settings } from '../../admin/settings/settings.ts'
import { isNeonHost } from '../../postgres/db/drivers/neon-url.ts'
import type { Db } from '../../postgres/db/port.ts'
import { parseUrl } from '../../base/errors/parse-url.ts'

/** Where the database of an environment is. DATABASE_URL comes first, because a Hyperdrive may be for other data. */
export function databaseOf(
  env: Environment,
  { databaseUrl, databaseCa, schema, environment }: Settings,
): NeonFetchOptions & { ca?: string } {
  const hyperdrive = env.HYPERDRIVE as { connectionString?: string } | undefined
  // a local gateway instead of Neon
  const gateway = env.MILLRACE_NEON_GATEWAY as string | undefined
  return {
    url: databaseUrl ?? hyperdrive?.connectionString,
    schema,
    environment,
    gateway,
    ...(databaseCa && { ca: databaseCa }),
  }
}

/** Opens a database without connecting. */
export type OpenDb = (options: NeonFetchOptions) => Db

/** Over HTTP on Neon, and in the runtime's way anywhere else. Nobody closes it: work may go on after a response. */
export function openForFunctions(options: NeonFetchOptions, openNeon: OpenDb, openOther: OpenDb): Db {
  const db = usesNeon(options) ? openNeon(options) : openOther(options)
  return { ...db, async close() {} }
}

function usesNeon({ url = '', gateway }: NeonFetchOptions): boolean {
  return Boolean(gateway) || isNeonHost(parseUrl(url)?.hostname ?? '')
}
