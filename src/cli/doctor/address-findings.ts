import { isSupabasePooler, isSupabaseSession, looksPooled } from '../../postgres/db/address/looks-pooled.ts'
import { sleepFindings } from '../../admin/findings/sleep-findings.ts'
import type { Settings } from '../../admin/settings/settings.ts'
import type { Finding } from '../../base/api/diagnosis.ts'

/** What the database's address reveals: a pooler, or a database that sleeps. */
export function addressFindings(settings: Settings): Finding[] {
  const { databaseUrl, directUrl } = settings
  if (databaseUrl === null) return []
  const findings: Finding[] = [poolerFinding(databaseUrl, directUrl)]
  if (isSupabaseSession(databaseUrl)) {
    findings.push({
      level: 'note',
      topic: 'pooler',
      text: "in session mode, Supabase's pooler refuses clients beyond its pool size, so few drains work at once: for serverless functions, use port 6543 (transaction mode), and keep this address for LISTEN and migrations",
    })
  }
  return [...findings, ...sleepFindings(settings)]
}

function poolerFinding(databaseUrl: string, directUrl: string | null): Finding {
  const topic = 'pooler'
  if (!looksPooled(databaseUrl))
    return {
      level: 'ok',
      topic,
      text: 'the address looks like a direct one, but only `wakes` below can tell',
    }
  if (isSupabaseSession(directUrl ?? databaseUrl))
    return { level: 'ok', topic, text: "LISTEN and migrations use Supabase's pooler in session mode" }
  if (directUrl !== null && !looksPooled(directUrl)) {
    return { level: 'ok', topic, text: 'the address is a pooler, and DATABASE_URL_UNPOOLED is a direct one' }
  }
  if (new URL(databaseUrl).hostname.endsWith('.neon.tech')) {
    return {
      level: 'ok',
      topic,
      text: "the address is Neon's pooler; LISTEN and migrations use the direct host",
    }
  }
  const wanted = isSupabasePooler(databaseUrl)
    ? 'the same address with port 5432 (session mode)'
    : 'the direct one'
  return {
    level: 'warn',
    topic,
    text: `the address looks like a pooler: set DATABASE_URL_UNPOOLED to ${wanted}, for LISTEN and migrations`,
  }
}
