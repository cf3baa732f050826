import type { ServedSource, SourceInput } from '../base/api/source.ts'
import { assertSourceTenant } from '../base/errors/source-tenant.ts'
import { bodyOf } from './data.ts'
import { jsonOf, segment, type Send } from './request.ts'
import type { CallOptions, PageOptions } from './types.ts'

/** The sources of the server, which receive the webhooks of providers. */
export interface SourcesClient {
  /** Creates or replaces a source. @throws INVALID_NAME, INVALID_INPUT; CONFLICT if it is declared in code */
  put(name: string, input: SourceInput, options?: CallOptions): Promise<ServedSource>
  /** @throws NOT_FOUND */
  get(name: string, options?: CallOptions): Promise<ServedSource>
  /** Lists them by name, one page at a time. */
  list(options?: PageOptions): Promise<{ sources: ServedSource[]; next: string | null }>
  /** Its events stay. @throws NOT_FOUND; CONFLICT if it is declared in code */
  delete(name: string, options?: CallOptions): Promise<void>
}

export function createSources(send: Send): SourcesClient {
  const item = (name: string): string => `/v1/sources/${segment('source', name)}`
  return {
    async put(name, input, options) {
      assertSourceTenant(input)
      return jsonOf(
        await send({ method: 'PUT', path: item(name), body: bodyOf(input), signal: options?.signal }),
      )
    },
    get: async (name, options) => jsonOf(await send({ path: item(name), signal: options?.signal })),
    list: async ({ signal, ...range } = {}) =>
      jsonOf(await send({ path: '/v1/sources', query: range, signal })),
    delete: async (name, options) =>
      void (await send({ method: 'DELETE', path: item(name), signal: options?.signal })),
  }
}
