import { isMillraceError } from '../../../../base/errors/millrace-error.ts'
import type { Migrator } from '../apply.ts'
import { reviewDedupeKeys } from './dedupe-keys.ts'
import { reviewNamedDatabase } from './named-database.ts'
import { reviewWebhooksForAll } from './webhooks-for-all.ts'
import { reviewKeyScopes } from './key-scopes.ts'
import { reviewKeyStreams } from './key-streams.ts'
import { reviewSecrets } from './secrets.ts'
import { reviewAgentsOfUsers } from './agents-of-users.ts'
import { reviewUnreadEvents } from './unread-events.ts'
import { reviewLongIntegers } from './long-integers.ts'
import { reviewSources } from './sources.ts'

/**
 * Names what is stored and behaves differently after the upgrade, a line for each thing, with what to do about it. It reads the
 * tables as {@link reviewedAfter} leaves them.
 */
export type Review = (migrator: Pick<Migrator, 'connection' | 'schema'>) => Promise<string[]>

/** The last migration before those that need a review. */
export const reviewedAfter = '0097_older_grants'

/** Each review, by its subject in words. */
const reviews: Record<string, Review> = {
  'Dedupe keys': reviewDedupeKeys,
  'a database with a name': reviewNamedDatabase,
  'webhooks without a tenant': reviewWebhooksForAll,
  "customers' API keys": reviewKeyStreams,
  "API keys' scopes": reviewKeyScopes,
  secrets: reviewSecrets,
  "customers' sources": reviewSources,
  "agents' subscriptions": reviewAgentsOfUsers,
  'streams with a retention': reviewUnreadEvents,
  'runs with long integers': reviewLongIntegers,
}

/** A missing table, column or function, and a missing privilege. */
const unreadable = new Set<unknown>(['42P01', '42703', '42883', '42501'])

/** The lines of these reviews. A dry run may find older tables than they read, or lack the privileges. */
export async function reviewUpgrade(migrator: Migrator, chosen = reviews): Promise<string[]> {
  const lines: string[][] = []
  for (const [subject, review] of Object.entries(chosen))
    lines.push(
      await review(migrator).catch((error: unknown) => {
        if (!isMillraceError(error) || !unreadable.has(error.details.sqlState)) throw error
        return [`${subject} may behave differently, and can't be listed here: read Millrace's CHANGELOG.md`]
      }),
    )
  return lines.flat()
}
