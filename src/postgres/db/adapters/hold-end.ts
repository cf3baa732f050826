// A write waits for several things before its statement. If nobody awaits it, the app's ROLLBACK on a client of `pg` would get
// ahead, and the write would commit on its own. So the client's `query` holds such a statement back, and all that follows it.
import { sharedByCopies } from '../../../base/ports/shared-by-copies.ts'
import { ownValues } from './clients.ts'
import type { Foreign, Method } from './foreign.ts'
import { lending, loanOf } from './lend.ts'
import { isWatchedByLoan } from './watch-end.ts'

/** What is going on with one client. */
interface Line {
  /** How many of our writes are under way. */
  writes: number
  /** The statements and writes that wait, in the order of their calls. */
  held: { isControl: boolean; start(): void }[]
}

const transactionControl =
  /(?:^|;)(?:\s|--[^\n]*\n|\/\*(?:[^*]|\*(?!\/))*\*\/)*(?:begin|start|commit|end|abort|rollback|savepoint|release|prepare\s+transaction)\b/i

/** By our `query`, because an app may replace that, and put it back later. */
const lines = sharedByCopies('clientLines', () => new WeakMap<Method, Line>())

/** Whether a loan guards the end of this client's transaction instead. */
export function isLentClient(client: object): boolean {
  return lending.hasBegun && (loanOf(client) !== undefined || isWatchedByLoan(client))
}

/**
 * Makes a write in the transaction or savepoint that a client of `pg` is in at this call.
 *
 * @param prepare is called at once, and is told whether the write has to wait. It returns what starts the write
 */
export function holdingEnd(
  client: Foreign,
  prepare: (mustWait: boolean) => () => Promise<unknown>,
): Promise<unknown> {
  const line = lineOf(client)
  const mustWait = line.held.length > 0
  const write = prepare(mustWait)
  function start(): Promise<unknown> {
    line.writes++
    return write().finally(() => {
      line.writes--
      while (line.held.length > 0 && (line.writes === 0 || !line.held[0]!.isControl))
        line.held.shift()!.start()
    })
  }
  return mustWait ? hold(line, false, start) : start()
}

function lineOf(client: Foreign): Line {
  // not `client.query`, which an app's proxy may answer with a function that looks it up again
  const own: Method | undefined = Object.getOwnPropertyDescriptor(client, 'query')?.value
  const known = own && lines.get(own)
  if (known !== undefined) return known
  const line: Line = { writes: 0, held: [] }
  function query(this: unknown, ...given: Foreign[]): unknown {
    const send = (): unknown => (own ?? Object.getPrototypeOf(client).query).apply(this, given)
    if (line.writes === 0 || ownValues.has(given[1] ?? given[0]?.values)) return send()
    const isControl = transactionControl.test(given[0]?.text ?? given[0])
    if (!isControl && line.held.length === 0) return send()
    const answer = hold(line, isControl, send)
    // `pg` returns a cursor or a stream itself
    return given[0]?.submit === undefined ? answer : given[0]
  }
  lines.set(query as Method, line)
  Reflect.defineProperty(client, 'query', { value: query, writable: true, configurable: true })
  return line
}

function hold(line: Line, isControl: boolean, send: () => unknown): Promise<unknown> {
  return new Promise((resolve) => {
    line.held.push({ isControl, start: () => resolve((async () => send())()) })
  })
}
