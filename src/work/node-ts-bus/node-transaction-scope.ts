import { AsyncLocalStorage } from 'node:async_hooks'
import type { Transaction } from '../../postgres/db/adapters/clients.ts'
import type { TxOption } from '../../postgres/db/port.ts'
import { createTurns } from '../../base/ports/in-turn.ts'

/** The transaction that a function, and everything it starts, runs in. */
export interface TransactionScope {
  readonly tx: Transaction
  /** Runs statements one after the other, because handlers run in parallel and a connection can't. */
  inTurn<T>(statement: () => Promise<T>): Promise<T>
}

/** The scopes of one transport. It doesn't see those of others. */
export interface TransactionScopes {
  /** Undefined outside a scope, and once the scope's function has ended. */
  current(): TransactionScope | undefined
  within<T>(client: Transaction, work: () => Promise<T>): Promise<T>
  /** Runs a statement in the current scope, when it is its turn. Without a scope, it runs at once. */
  join<T>(statement: (options: TxOption) => Promise<T>): Promise<T>
}

export function createTransactionScopes(): TransactionScopes {
  const storage = new AsyncLocalStorage<{ scope: TransactionScope; over: boolean }>()
  function current(): TransactionScope | undefined {
    const entered = storage.getStore()
    return entered === undefined || entered.over ? undefined : entered.scope
  }
  return {
    current,
    join(statement) {
      const scope = current()
      return scope === undefined ? statement({}) : scope.inTurn(() => statement({ tx: scope.tx }))
    },
    async within(client, work) {
      const entered = { scope: { tx: client, inTurn: createTurns() }, over: false }
      try {
        return await storage.run(entered, work)
      } finally {
        entered.over = true
      }
    },
  }
}
