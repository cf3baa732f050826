import type { SentRequest } from '../../../base/api/delivery.ts'
import { arrayLiteral, numbersLiteral } from '../../../postgres/db/array-literal.ts'
import { jsonList, splitJsonList } from '../../../postgres/db/json-list.ts'
import type { StoredEvent } from '../../../events/streams/event.ts'

/** A row in `sent_requests`. */
interface RequestRow {
  offset: number
  attempt: number
  atOnce: boolean
  tenant: string | null
  request: string | null
  /** As JSON. */
  answer?: string | undefined
}

/** What a flush writes about a webhook with a format in code, or with `logAnswers`. */
export interface FormatRows {
  requests: RequestRow[]
  /** Offsets. */
  skipped: number[]
  /** The characters in all requests, and the bytes in all answers. */
  size: number
}

/** With the other texts of a flush, this stays below the 10 MB that Neon's HTTP endpoint accepts. */
const maxSize = 3_000_000

const noRows = (): FormatRows => ({ requests: [], skipped: [], size: 0 })

const hasText = ({ request, answer }: RequestRow): boolean => request !== null || answer !== undefined

/** The endpoint chooses an answer's characters, so it counts as it is sent over HTTP: escaped again, in UTF-8. */
function sizeOf({ request, answer }: RequestRow): number {
  const answerBytes = answer === undefined ? 0 : new TextEncoder().encode(JSON.stringify(answer)).length
  return (request?.length ?? 0) + answerBytes
}

/** The requests, answers and skipped events of a webhook that aren't in Postgres yet. */
export class FormatLog {
  readonly #isShared: boolean
  #pending = noRows()
  #flying: FormatRows | null = null

  /** @param isShared the webhook gets the events of all tenants */
  constructor(isShared: boolean) {
    this.#isShared = isShared
  }

  attempted(
    { offset, tenant }: StoredEvent,
    attempt: number,
    atOnce: boolean,
    sent?: SentRequest,
    body?: string,
  ): void {
    const request = sent === undefined ? null : JSON.stringify(sent)
    const answer = body === undefined ? undefined : JSON.stringify(body)
    this.#add({ offset, attempt, atOnce, tenant: this.#isShared ? tenant : null, request, answer })
  }

  skipped(offset: number): void {
    this.#pending.skipped.push(offset)
  }

  get isEmpty(): boolean {
    return this.#pending.requests.length === 0 && this.#pending.skipped.length === 0
  }

  /** Returns what to write now; undefined: nothing. */
  take(): FormatRows | undefined {
    if (this.isEmpty) return undefined
    this.#flying = this.#pending
    this.#pending = noRows()
    return this.#flying
  }

  written(): void {
    this.#flying = null
  }

  /** The flush failed: the next one takes them again. */
  giveBack(): void {
    const newer = this.#pending
    this.#pending = this.#flying ?? noRows()
    this.#flying = null
    this.#pending.skipped = this.#pending.skipped.concat(newer.skipped)
    for (const row of newer.requests) this.#add(row)
  }

  /** If they get too large, the texts of the oldest successes go first: failures raise more questions. */
  #add(row: RequestRow): void {
    const pending = this.#pending
    const { requests } = pending
    requests.push(row)
    pending.size += sizeOf(row)
    while (pending.size > maxSize) {
      const oldest = requests.find((one) => one.atOnce && hasText(one)) ?? requests.find(hasText)!
      pending.size -= sizeOf(oldest)
      oldest.request = null
      oldest.answer = undefined
    }
  }
}

/**
 * The call of drizzle/functions/webhooks/keep_requests.sql for a statement that selects from `write_outcomes`.
 *
 * @param first the number of its first parameter
 */
export function keepRequestsCall(name: string, first: number): string {
  const at = (index: number): string => `$${first + index}`
  return `${name}(o_busy, o_lost, ${at(0)}::text::text[], ${at(1)}::text::bigint[], ${at(2)}::text::integer[],
    ${at(3)}::text::boolean[], ${splitJsonList(at(4))}, ${splitJsonList(at(5))}, ${splitJsonList(at(6))},
    ${at(7)}::text::text[], ${at(8)}::text::bigint[])::text`
}

/** The values for {@link keepRequestsCall}; null: there is nothing to keep. */
export function keepRequestsValues(
  all: readonly { webhookId: string; formatRows?: FormatRows | undefined }[],
): string[] | null {
  const some = all.flatMap(({ webhookId: id, formatRows }) => (formatRows ? [{ id, ...formatRows }] : []))
  if (some.length === 0) return null
  const rows = some.flatMap(({ requests }) => requests)
  return [
    arrayLiteral(some.flatMap(({ id, requests }) => requests.map(() => id))),
    numbersLiteral(rows.map(({ offset }) => offset)),
    numbersLiteral(rows.map(({ attempt }) => attempt)),
    numbersLiteral(rows.map(({ atOnce }) => Number(atOnce))),
    jsonList(rows.map(({ tenant }) => tenant)),
    jsonList(rows.map(({ request }) => request)),
    rows.some(({ answer }) => answer !== undefined) ? jsonList(rows.map(({ answer }) => answer ?? null)) : '',
    arrayLiteral(some.flatMap(({ id, skipped }) => skipped.map(() => id))),
    numbersLiteral(some.flatMap(({ skipped }) => skipped)),
  ]
}
