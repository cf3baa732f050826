import { lru } from 'tiny-lru'
import type { Log } from '../../../base/ports/ports.ts'

const kept = 10_000

/**
 * Returns a function that logs webhooks whose secrets can't be decrypted. Each is logged only once: its events wait, and
 * every claim finds it again.
 */
export function createUnreadableLog(log: Log): (webhookIds: readonly string[]) => void {
  const known = lru<true>(kept)
  return (webhookIds) => {
    const news = webhookIds.filter((id) => !known.get(id))
    if (news.length === 0) return
    for (const id of news) known.set(id, true)
    log.error(
      { webhookIds: news },
      'Could not decrypt webhook secrets, so nothing is delivered to these webhooks: check MILLRACE_ENCRYPTION_KEY',
    )
  }
}
