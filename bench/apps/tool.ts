import type pg from 'pg'

/** What a job or an event carries. */
export interface Order {
  n: number
}

/** What the bench tells a tool, besides `DATABASE_URL` and, behind a pooler, `DATABASE_URL_UNPOOLED`. */
export interface ToolSettings {
  /** A set of options that the tool's file knows. */
  variant?: string
  /** Makes `publish` start a job, and send a webhook to this address. */
  webhookUrl?: string
  /** The body of each handler. */
  handle(order: Order): void
}

/** A job queue, written as its own documentation teaches. `Tx` is what it takes as a transaction. */
export interface Tool<Tx = pg.PoolClient> {
  /** Starts a worker with ten handlers. */
  start(): Promise<void>
  send(order: Order, tx?: Tx): Promise<unknown>
  /** With the order's customer and a key against duplicates, as far as the tool has them. */
  sendKeyed?(order: Order, tx: Tx): Promise<unknown>
  publish?(order: Order, tx: Tx): Promise<unknown>
  /** Makes a worker that polls look now, so that a short measurement doesn't end with its pause. */
  poll?(): void
}

export const handlers = 10
