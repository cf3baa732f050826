import type { PgBouncer } from '../../test/support/pgbouncer.ts'

/** Starts PgBouncer in transaction mode. */
export async function startPooler(url: string, sessions: number = 20): Promise<PgBouncer> {
  // only now, because it warns if PgBouncer is missing
  const { hasPgBouncer, startPgBouncer } = await import('../../test/support/pgbouncer.ts')
  if (!hasPgBouncer)
    throw new Error('The cases that end in -far or -pooler need PgBouncer: apt-get install pgbouncer')
  return startPgBouncer(url, sessions)
}
