import type { Calls } from '../../postgres/db/calls.ts'
import type { Source, SourceInput } from '../../base/api/source.ts'
import type { Db } from '../../postgres/db/port.ts'
import type { Sealer } from '../sealing/seal.ts'
import { deleteSource, putSource } from './change-source.ts'
import { getSource, listSources, type SourcePage, type SourceRange } from './read-sources.ts'

/** The sources of a database. Its HTTP API receives their webhooks at `/in/{name}`. */
export interface Sources {
  /** Creates or replaces a source. @throws INVALID_NAME, INVALID_INPUT; CONFLICT if it is declared in code */
  put(name: string, input: SourceInput): Promise<Source>
  /** @throws NOT_FOUND */
  get(name: string): Promise<Source>
  /** Lists them by name, one page at a time. */
  list(range?: SourceRange): Promise<SourcePage>
  /** Its events stay. @throws NOT_FOUND; CONFLICT if it is declared in code */
  delete(name: string): Promise<void>
}

export const sourceCalls: Calls<Sources> = {
  put: { wakes: 'nobody' },
  delete: { wakes: 'nobody' },
  get: {},
  list: {},
}

/** Sends no statement. */
export function createSources(db: Db, sealerOf: () => Promise<Sealer | null>): Sources {
  return {
    put: async (name, input) => putSource(db, name, input, await sealerOf()),
    get: (name) => getSource(db, name),
    list: (range) => listSources(db, range),
    delete: (name) => deleteSource(db, name),
  }
}
