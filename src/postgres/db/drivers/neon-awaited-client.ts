import type { NeonClient } from './neon-client.ts'

type Query = ReturnType<NeonClient['query']>

/** A client that is loaded with its first request. Like Neon's, a query is only sent when it is awaited, or in a batch. */
export function awaitedClient(load: () => Promise<NeonClient>): NeonClient {
  let loaded: NeonClient | undefined
  const client = async (): Promise<NeonClient> => (loaded ??= await load())
  return {
    query(...given: Parameters<NeonClient['query']>) {
      const madeBy = (real: NeonClient): Query => real.query(...given)
      const send = (): Promise<unknown> => client().then(madeBy)
      const promise: Omit<Promise<unknown>, typeof Symbol.toStringTag> = {
        // oxlint-disable-next-line unicorn/no-thenable -- a promise would send the query at once
        then: (...handlers) => send().then(...handlers),
        catch: (handler) => send().catch(handler),
        finally: (handler) => send().finally(handler),
      }
      return { ...promise, madeBy }
    },
    async transaction(queries: { madeBy(real: NeonClient): Query }[], config?: object) {
      const real = await client()
      return real.transaction(
        queries.map(({ madeBy }) => madeBy(real)),
        config,
      )
    },
  } as unknown as NeonClient
}
