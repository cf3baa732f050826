import { exceptions } from './exceptions.ts'
import type { Endpoint } from './generate.ts'
import type { Figures } from './play.ts'
import type { Way } from './ways.ts'

/** What is wrong at an endpoint. */
export interface Verdict {
  /** Its figures, after those of the earlier releases. */
  line: string
  isLate: boolean
  /** Why it may be late; undefined: it may not. */
  reason: string | undefined
  isFaulty: boolean
}

/** The default of `maxAttempts`. */
const attempts = 10

/** No endpoint may wait much longer than with the better of the earlier releases, or run one event too often (W18, W19). */
export function judge(way: Way, endpoint: Endpoint, today: Figures, earlier: Figures[]): Verdict {
  const isLate = earlier.some(
    ({ median, p99 }) => today.median > 1.2 * median + 2 || today.p99 > 1.2 * p99 + 2,
  )
  const reason = exceptions.find((exception) => exception[way].includes(endpoint.number))?.reason
  const othersSucceed = endpoint.troubles.every(({ kind }) => kind === 'one event always fails')
  const isAlone = endpoint.keys === 'one key' || endpoint.keys === 'stream order'
  const isRunTooOften =
    today.reached > (othersSucceed && !isAlone && endpoint.traffic !== 'trickle' ? attempts : 40)
  const figures = [...earlier, today].map((one) => Object.values(one).join(' / ')).join(' | ')
  const line = `${way} ${endpoint.number}: ${endpoint.title}: ${figures}`
  return { line, isLate, reason, isFaulty: isRunTooOften || (isLate && reason === undefined) }
}
