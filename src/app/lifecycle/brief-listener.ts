import type { TimerHandle } from '../../base/ports/ports.ts'
import { silentLog } from '../../base/ports/system-ports.ts'
import type { Waker, WakeSubject } from '../../base/ports/waker.ts'
import type { Notifier } from '../../postgres/wakes/notifier.ts'
import { openNotifier } from '../../runtime/node/open-notifier.ts'
import type { Opened } from './platform.ts'

/** So calls that follow each other share a connection, and a script still exits soon. */
const lingerMs = 1_000
/** How long it doesn't try again where LISTEN can't work. */
const retestMs = 300_000

/** A waker, and whether its wakes arrive. */
export interface Attached {
  waker: Waker
  mode(): string
}

/** LISTEN for a process that isn't started. It only has a connection while somebody waits, so the database can sleep. */
export class BriefListener {
  isClosed = false
  readonly #opened: Pick<Opened, 'db' | 'settings' | 'ports'>
  #notifier: Notifier | undefined
  #wakers = 0
  #idle: TimerHandle | undefined
  #closing: Promise<unknown> | undefined
  #retestAt = -Infinity

  constructor(opened: Pick<Opened, 'db' | 'settings' | 'ports'>) {
    this.#opened = opened
  }

  /** Close the waker once. */
  attach(subject: WakeSubject): Attached {
    const { clock } = this.#opened.ports
    if (this.#idle !== undefined) clock.clearTimeout(this.#idle)
    const notifier = (this.#notifier ??= this.#connect())
    const waker = notifier.attach(subject)
    this.#wakers++
    const close = (): void => {
      waker.close()
      if (--this.#wakers === 0 && !this.isClosed)
        this.#idle = clock.setTimeout(() => this.#disconnect(), lingerMs)
    }
    return { waker: { ...waker, close }, mode: () => notifier.mode }
  }

  /** Ends the waits of all wakers. */
  async close(): Promise<void> {
    this.isClosed = true
    if (this.#idle !== undefined) this.#opened.ports.clock.clearTimeout(this.#idle)
    this.#disconnect()
    await this.#closing
  }

  #connect(): Notifier {
    const { db, settings, ports } = this.#opened
    const listen = settings.listen && ports.clock.now() >= this.#retestAt
    // it connects too often to say so each time
    const log = { ...silentLog, warn: ports.log.warn.bind(ports.log) }
    const notifier = openNotifier({
      db,
      settings: { ...settings, listen, sleep: null },
      ports: { ...ports, log },
    })
    notifier.onMode((mode) => {
      if (listen && mode === 'polling') this.#retestAt = ports.clock.now() + retestMs
    })
    notifier.start()
    return notifier
  }

  #disconnect(): void {
    this.#closing = Promise.allSettled([this.#closing, this.#notifier?.close()]).then(() => {})
    this.#notifier = undefined
  }
}
