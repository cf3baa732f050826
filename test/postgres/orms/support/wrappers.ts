// The parts of an app's own `transaction(work)`. A wrapper has one of each kind.
import { AsyncLocalStorage } from 'node:async_hooks'
import { setTimeout as pause } from 'node:timers/promises'
import { senderOf } from '../../../../src/postgres/db/adapters/clients.ts'
import { cutAtParameters } from '../../../../src/postgres/db/adapters/statement-text.ts'
import { ownTransaction } from './correct-programs.ts'
import type { Lines } from './lines.ts'

type Work = (tx) => Promise<unknown>
type Transact = (work: Work) => Promise<unknown>

/** Something that happens once. */
export interface Moment {
  reached: Promise<void>
  reach(): void
}

export function createMoment(): Moment {
  let reach!: () => void
  return { reached: new Promise((resolve) => (reach = resolve)), reach }
}

/** What a wrapper and its handler share in one run. */
export interface Scene {
  // oxlint-disable-next-line typescript/no-explicit-any -- of any library
  source: any
  linesOf(tx: unknown): Lines
  /** Without Millrace, nobody makes a mistake, so that run shows what is right. */
  isLent: boolean
  /** What the wrapper calls or awaits for the handler. */
  hooks: (() => Promise<unknown>)[]
  /** The mistakes that no error has stopped. */
  unrefused: string[]
  /** The handler has written, and waits for the wrapper's deadline. */
  stuck: Moment
  /** `work` has settled, and the transaction is still open. */
  returned: Moment
  /** The transaction has ended, and the wrapper still runs. */
  ended: Moment
}

const late = new Error('the deadline has passed')
const veto = new Error('the wrapper objects')
const ignore = () => {}

/** The wrapper's own transaction, for the app's functions. */
const current = new AsyncLocalStorage<Lines>()

/** How the app hands its `transaction` over. */
export const shapes: Record<string, (transaction: Transact, source) => object> = {
  'an object': (transaction) => ({ transaction }),
  'a function': (transaction) => Object.assign((work) => transaction(work), { transaction }),
  'an object with `query`': (transaction, source) => ({ transaction, query: queryOf(source) }),
  'a class': (transaction, source) =>
    new (class {
      #transaction = transaction
      execute = queryOf(source)
      transaction(work) {
        return this.#transaction(work)
      }
    })(),
  'a proxy': (transaction, source) =>
    new Proxy(source, {
      get(_, name) {
        if (name === 'transaction' && source.withoutPlugins) return () => ({ execute: transaction })
        if (name === 'transaction' || (name === '$transaction' && source[name])) return transaction
        return source[name]
      },
    }),
}

function queryOf(client) {
  return async (text: string, values: unknown[]) => senderOf(client)(cutAtParameters(text, values))
}

/** What it passes to `work`. */
export const loans: Record<string, (own: Lines, work: Work) => Promise<unknown>> = {
  'its transaction': ({ tx }, work) => work(tx),
  'a savepoint': ({ savepoint }, work) => savepoint(({ tx }) => work(tx)),
  'only `query`': ({ tx }, work) => work({ query: queryOf(tx) }),
  '`query` and its transaction': ({ tx }, work) => work({ inner: tx, query: queryOf(tx) }),
}

/** A context that has nothing to do with any transaction. */
const elsewhere = AsyncLocalStorage.snapshot()

/** How it begins and ends its transaction. */
export const frames: Record<string, (scene: Scene, work: Work) => Promise<unknown>> = {
  'leaves the end to its library': ({ source }, work) => ownTransaction(source, work),
  'writes first': ({ source, linesOf }, work) =>
    ownTransaction(source, (tx) =>
      linesOf(tx)
        .write(10)
        .then(() => work(tx)),
    ),
  async 'ends it by hand'({ source }, work) {
    const begun = await beginByHand(source)
    if (begun === undefined) return ownTransaction(source, work)
    try {
      const result = await work(begun.tx).catch((error) => begun.rollback().then(() => Promise.reject(error)))
      await begun.commit()
      return result
    } finally {
      await begun.release?.()
    }
  },
  // as behind a queue or a pool that calls back
  'runs in another context': ({ source }, work) => elsewhere(() => ownTransaction(source, work)),
}

async function beginByHand(source) {
  if (source.withoutPlugins) {
    const tx = await source.startTransaction().execute()
    return { tx, commit: () => tx.commit().execute(), rollback: () => tx.rollback().execute() }
  }
  if (source.transactionProvider) {
    const tx = await source.transaction()
    return { tx, commit: () => tx.commit(), rollback: () => tx.rollback() }
  }
  if (source.createQueryRunner) {
    const runner = source.createQueryRunner()
    await runner.startTransaction()
    const [commit, rollback] = [() => runner.commitTransaction(), () => runner.rollbackTransaction()]
    return { tx: runner.manager, commit, rollback, release: () => runner.release() }
  }
  if (source.totalCount === undefined) return undefined
  const tx = await source.connect()
  await tx.query('BEGIN')
  const [commit, rollback] = [() => tx.query('COMMIT;'), () => tx.query({ text: 'ROLLBACK;' })]
  return { tx, commit, rollback, release: () => tx.release() }
}

/** What a wrapper does beside and after `work`. */
export interface Habit {
  /** What the handler does for it first. */
  prepare?(lent: Lines, scene: Scene): void
  inside?(own: Lines, work: () => Promise<unknown>, scene: Scene): Promise<unknown>
  outside?(transact: () => Promise<unknown>, scene: Scene): Promise<unknown>
  /** It only ends a handler that is stuck. */
  hasDeadline?: boolean
  /** The handler's code uses the wrapper's transaction after the handler has returned. */
  outlastsHandler?: boolean
  /** After a failure, it would leave that behind. */
  needsSuccess?: boolean
  /** It calls a hook that uses the handler's `tx`. */
  needsContext?: boolean
}

const runHooks = ({ hooks }: Scene) => Promise.all(hooks.splice(0).map((hook) => hook()))
const hooksBeforeCommit: Habit['inside'] = async (_, work, scene) => {
  const result = await work()
  await runHooks(scene)
  return result
}
const audit = () => pause(30).then(() => current.getStore()!.write(20))

function startAudit(_: Lines, { hooks, returned }: Scene): void {
  const started = returned.reached.then(audit)
  started.catch(ignore)
  hooks.push(() => started)
}

export const habits: Record<string, Habit> = {
  'does nothing else': {},
  'writes afterwards': {
    async inside({ write, savepoint }, work) {
      const result = await work()
      await savepoint(({ run }) => run('select 1 / 0')).catch(() => write(11))
      return result
    },
  },
  'fails afterwards': { inside: (_, work) => work().then(() => Promise.reject(veto)) },
  'calls a hook before the commit': {
    prepare: ({ write }, { hooks }) =>
      void hooks.push(() =>
        write(20)
          .then(() => pause(5))
          .then(() => write(21)),
      ),
    inside: hooksBeforeCommit,
    needsContext: true,
  },
  'calls a bound hook before the commit': {
    prepare: (_, { hooks }) => void hooks.push(AsyncLocalStorage.bind(audit)),
    inside: hooksBeforeCommit,
    outlastsHandler: true,
  },
  'calls a bound hook in a savepoint that fails': {
    prepare: (_, { hooks }) => void hooks.push(AsyncLocalStorage.bind(audit)),
    async inside({ write, savepoint }, work, scene) {
      const result = await work()
      await savepoint(() => runHooks(scene).then(() => Promise.reject(veto))).catch(() => write(11))
      await savepoint(({ run }) => run('select 1 / 0')).catch(ignore)
      return result
    },
    outlastsHandler: true,
  },
  'awaits what the handler has started': {
    prepare: startAudit,
    inside: hooksBeforeCommit,
    needsSuccess: true,
    outlastsHandler: true,
  },
  'awaits that after a failure too': {
    prepare: startAudit,
    inside: (_, work, scene) => work().finally(() => runHooks(scene)),
    outlastsHandler: true,
  },
  'calls a hook after the end, which uses `tx`': {
    prepare({ write }, { hooks, unrefused, isLent }) {
      if (isLent) hooks.push(() => write(30).then(() => unrefused.push('the hook'), ignore))
    },
    outside: (transact, scene) => transact().finally(() => runHooks(scene)),
  },
  'tries again': {
    inside: (_, work, { hooks }) =>
      work().then((result) => (hooks.push(audit) === 1 ? Promise.reject(veto) : result)),
    outside: (transact) => transact().catch((error) => (error === veto ? transact() : Promise.reject(error))),
  },
  'has a deadline': {
    inside: (_, work, { stuck }) => Promise.race([work(), stuck.reached.then(() => Promise.reject(late))]),
    hasDeadline: true,
  },
}

/** The names of a wrapper's parts. */
export interface Wrapper {
  shape: string
  loan: string
  frame: string
  habit: string
}

/** Builds what the app passes as `db`. @param lingers it leaves time for the handler's late branches */
export function createWrapper(
  { shape, loan, frame, habit }: Wrapper,
  scene: Scene,
  lingers: boolean,
): object {
  const { inside = (_, work) => work(), outside = (transact) => transact() }: Habit = habits[habit]!
  const reach = (moment: Moment) => () => (moment.reach(), lingers ? pause(20) : undefined)
  function lend(work: Work, tx: unknown): Promise<unknown> {
    const own = scene.linesOf(tx)
    // it may be trying again
    scene.returned = createMoment()
    const working = () => loans[loan]!(own, work).finally(reach(scene.returned))
    return current.run(own, () => inside(own, working, scene))
  }
  const transact = (work: Work) => frames[frame]!(scene, (tx) => lend(work, tx))
  return shapes[shape]!(
    (work) => outside(() => transact(work), scene).finally(reach(scene.ended)),
    scene.source,
  )
}
