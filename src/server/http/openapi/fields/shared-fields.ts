import type { PageSize } from '../../../../base/api/page-sizes.ts'
import {
  defaultBackoff,
  defaultDedupeMode,
  maxBackoffMs,
  numbers,
} from '../../../../work/queues/validate-message.ts'
import { defaultSpan } from '../../handlers/activity.ts'
import { maxWaitSeconds } from '../../handlers/read.ts'
import { ranged, type Helps } from './help.ts'

export const ofTypes: Helps = { '?type': 'only these event types, separated by commas, such as `order.*`' }
export const ofTenant: Helps = { '?tenant': 'only those of this tenant' }
export const ofKey: Helps = { '?key': 'only events with this ordering key' }
export const confirmAll: Helps = { '?all': 'confirms the request if the path ends in a slash' }
export const expiry: Helps = { expiresInSeconds: 'how long it is valid' }

export const limit = (size: PageSize): Helps => ({ '?limit': ranged('the page size', { min: 1, ...size }) })

export const wait = (): Helps => ({
  '?wait': ranged('how many seconds to wait if there is nothing new', {
    min: 0,
    max: maxWaitSeconds,
    default: 0,
  }),
})

export const span = (): Helps => ({ '?span': `the period: \`hour\` or \`day\` (default: ${defaultSpan})` })

/** The options of a message or a run. @param preset replaces the defaults of its attempts */
export const sending = (preset?: string): Helps => ({
  key: 'the ordering key',
  headers: 'your own metadata',
  delayMs: ranged('how long to wait before the first attempt', numbers.delayMs),
  at: 'when the first attempt is due, instead of `delayMs` (default: now)',
  dedupeKey: 'sends of one tenant with the same dedupe key count as [duplicates](../jobs/deduplication.md)',
  dedupeWindowMs: ranged(
    'how long the dedupe key lasts in the modes `window` and `unlessFailed`',
    numbers.dedupeWindowMs,
  ),
  dedupeMode: `what happens to a duplicate (default: ${defaultDedupeMode})`,
  maxDelayMs: ranged('with `debounce` or `replace`: the longest wait, counted from the first send', {
    ...numbers.maxDelayMs,
    default: undefined,
  }),
  priority: ranged('lower numbers start first', numbers.priority, preset),
  maxAttempts: ranged('attempts before it fails for good', numbers.maxAttempts, preset),
  leaseMs: ranged('how long a claim reserves it', numbers.leaseMs, preset),
  backoff: 'the delays between attempts. Half of each delay is random (default: that of each field)',
  'backoff.baseMs': ranged(
    'the longest delay after the first attempt',
    { min: 0, max: maxBackoffMs },
    preset ?? defaultBackoff.baseMs,
  ),
  'backoff.factor': `the factor by which each further delay grows (default: ${preset ?? defaultBackoff.factor})`,
  'backoff.maxMs': ranged('the longest delay', { min: 0, max: maxBackoffMs }, preset ?? defaultBackoff.maxMs),
})
