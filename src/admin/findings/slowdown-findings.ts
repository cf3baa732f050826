import type { Finding } from '../../base/api/diagnosis.ts'
import type { TroubledWebhook } from '../../base/api/overview.ts'
import type { Db } from '../../postgres/db/port.ts'
import { readSlowedWebhooks } from '../../webhooks/registry/troubled-webhooks.ts'

/** Webhooks whose untried events have waited five minutes for a slowdown. */
export async function slowdowns(db: Db): Promise<Finding[]> {
  return slowdownFindings(await readSlowedWebhooks(db))
}

/** It never fails, because the limit is the endpoint's, and the installation works. */
export function slowdownFindings(troubled: readonly TroubledWebhook[]): Finding[] {
  const names = troubled
    .filter(({ problem }) => problem === 'slowed')
    .map(
      ({ id, tenant, since }) =>
        `webhook ${id}${tenant === null ? '' : ` of ${tenant}`} since ${since.slice(0, 19)}Z`,
    )
  if (names.length === 0) return []
  const text = `slowed down, while events have waited over five minutes: ${names.join(', ')}. Raise the endpoint's limit, or set the webhook's \`rateLimit\` just below it. To Slack or Discord, send fewer events. \`millrace webhooks list --problem slowed\` lists all`
  return [{ level: 'warn', topic: 'progress', text }]
}
