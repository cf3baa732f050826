import type { TransactionOf, TransactionSource } from '../../postgres/db/adapters/in-transaction-of.ts'
import type { DrizzlePg } from '../../postgres/db/port.ts'
import type { Backoff } from '../../work/queues/message.ts'
import type { RunEvent, Variables } from '../jobs/job-types.ts'
import type { EventSelection } from '../streams/stream-types.ts'

/** What `reset` gets. */
interface InTransaction<Tx, Env> {
  /**
   * The batch's transaction. Your writes in it commit together with the consumer's offset. Never commit or roll it back
   * yourself.
   */
  tx: Tx
  /** The app's environment variables or bindings. */
  env: Env
  /** Aborts at `timeoutMs`, and when the worker stops or has lost its lease. The transaction then rolls back. */
  signal: AbortSignal
}

/** What a consumer's handler gets. */
export interface ConsumerBatch<Event = RunEvent, Tx = DrizzlePg, Env = Variables> extends InTransaction<
  Tx,
  Env
> {
  /** At least one event, in the order of their offsets. Each is like a job's `event`. */
  events: Event[]
  /**
   * True if the consumer has been past these events before, as in a rebuild. Check it before you send or publish
   * anything: that fails a replayed batch, unless the consumer has `sendsInReplay`.
   */
  isReplay: boolean
}

type TxOf<Source> = Source extends TransactionSource ? TransactionOf<Source> : DrizzlePg

/** The options of `app.consumer`. */
export interface ConsumerOptions<Event = unknown, Source = undefined, Env = Variables> {
  /** The events of one stream, such as `invoices.on('invoice.*')`. */
  on: EventSelection<Event>
  /** Your own client, which opens the transactions: any that `step.transaction` takes. Default: Millrace's Drizzle. */
  db?: Source
  /**
   * Empties what the handler has written, at the start of a rebuild. It gets `{ tx, env, signal }`, and isn't called
   * for a new consumer. Without it, the consumer can't be rebuilt.
   */
  reset?: (context: InTransaction<TxOf<NoInfer<Source>>, Env>) => unknown
  /**
   * Lets `reset` and replayed batches publish, send, and make Millrace's other writes, which then take effect again. Default:
   * `false`, so such a write fails the batch (C4).
   */
  sendsInReplay?: boolean
  /**
   * The most events in a batch: 1 to 1000, default 1000. A batch also ends at about 3 MB. Under a time limit, batches
   * start at 100 events, and grow until they take half of that time.
   */
  batchSize?: number
  /**
   * The time limit of one batch, or of `reset`: 1 ms to a day. After it, the transaction rolls back, which counts as a
   * failure. Default: no limit.
   */
  timeoutMs?: number
  /**
   * How often one event may fail before the consumer counts as blocked, and the alert `reader.behind` is sent: 1 to
   * 100, default 10. The event is still retried after that.
   */
  maxAttempts?: number
  /**
   * The delay between attempts, unless the handler throws `retryAfter` or `snooze`. Default: from 1 second, doubling,
   * up to 10 minutes.
   */
  backoff?: Backoff
}

/** `app.consumer` */
export type DeclareConsumer<Env> = <Event, Source extends TransactionSource | undefined = undefined>(
  name: string,
  options: ConsumerOptions<Event, Source, Env>,
  handler: (
    batch: ConsumerBatch<unknown extends Event ? RunEvent : RunEvent<Event>, TxOf<NoInfer<Source>>, Env>,
  ) => unknown,
) => Consumer

/** A consumer that Millrace runs. */
export interface Consumer {
  readonly name: string
  /**
   * Waits until the consumer has committed every event up to this offset, such as the one that `publish` has returned
   * (C5). It polls the database meanwhile.
   *
   * @param options.signal Ends the wait.
   * @example
   * const { offset } = await orders.publish({ type: 'order.placed', key: order.id, data: order })
   * await report.reached(offset, { signal: AbortSignal.timeout(5_000) })
   * @throws ABORTED; CONFLICT once an event has failed `maxAttempts` times, or at its first failure under `testApp`;
   *   OFFSET_AHEAD; INVALID_INPUT inside a transaction
   */
  reached(offset: number, options?: { signal?: AbortSignal | undefined }): Promise<void>
  /**
   * Tells the consumer to call `reset`, and to replay its stream from the start (C4). It doesn't wait for that. It
   * returns the offset of the stream's last event, which you can pass to `reached`.
   *
   * @param options.force Rebuilds from the events that are left, even if the stream's first events were deleted.
   *   Default: `false`.
   * @example
   * await report.reached(await report.rebuild())
   * @throws CONFLICT without a `reset`, or if the stream's first events were deleted and `force` isn't set
   */
  rebuild(options?: { force?: boolean | undefined }): Promise<number>
  /**
   * Tells a failing consumer to try again now, instead of after its backoff (C3). It doesn't wait for the attempt, and
   * a blocked consumer stays blocked until an attempt succeeds. Returns false, and changes nothing, if the consumer
   * isn't failing or an attempt is running.
   *
   * @example
   * await report.retry()
   */
  retry(): Promise<boolean>
  /**
   * Returns the saved offset. After `rebuild`, it begins at 0 again.
   *
   * @example
   * const saved = await report.offset()
   */
  offset(): Promise<number>
}
