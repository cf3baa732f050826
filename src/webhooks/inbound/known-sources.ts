import { lru } from 'tiny-lru'
import type { SourceDefinition, SourceSecrets } from '../../base/api/source.ts'
import type { Db } from '../../postgres/db/port.ts'
import { canShare, shareStatement } from '../../postgres/db/share-statement.ts'
import { describeError } from '../../base/errors/describe-error.ts'
import { MillraceError } from '../../base/errors/millrace-error.ts'
import type { Ports } from '../../base/ports/ports.ts'
import type { Sealer } from '../sealing/seal.ts'
import { openSecret } from '../sealing/stored-secret.ts'
import { openSource, type OpenSource } from './open-source.ts'
import { findStoredSources, noSource, type StoredSource } from './read-sources.ts'
import { createRejections, type Rejections } from './rejections.ts'
import { createStoreEvent, type StoreEvent } from './store-events.ts'

/** A source whose secrets are in the app's environment. */
export interface DeclaredSource {
  definition: SourceDefinition
  secrets(env: object): SourceSecrets
}

/** The sources that an app declares in code. They come before stored ones with the same names. */
export interface DeclaredSources {
  env: object
  find(name: string): DeclaredSource | undefined
  /** Resolves once the database knows the app's declarations, so that its jobs get the first event. */
  ready(): Promise<void>
}

/** Where sources and their events are. */
export interface SourceParts {
  db: Db
  sealer: Sealer | null
  ports: Ports
  sources?: DeclaredSources | undefined
}

/** A source as this process has it in memory. */
export interface KnownSource {
  definition: SourceDefinition
  /** Null: it is declared in code. */
  version: string | null
  /** @throws INVALID_SETTING if its secrets can't be used */
  open(): Promise<OpenSource>
  store: StoreEvent
  rejections: Rejections
}

/** The sources of a process. */
export interface KnownSources {
  /** Sends no statement. A stored source may be outdated, which its `store` notices. */
  recall(name: string): KnownSource | undefined
  /** Reads a stored source; the same object if it is unchanged. One statement. @throws NOT_FOUND */
  load(name: string): Promise<KnownSource>
  all(): KnownSource[]
}

const maxKnown = 10_000

export function createKnownSources(parts: SourceParts): KnownSources {
  const { db, sealer, sources } = parts
  const known = lru<KnownSource>(maxKnown)
  const findAlone = (names: readonly string[]): Promise<(StoredSource | undefined)[]> =>
    findStoredSources(db, names)
  // shared, so that a flood of wrong requests doesn't take all connections
  const find = canShare(db) ? shareStatement(findAlone, { maxItems: 200 }) : findAlone

  function remember(source: SourceDefinition, version: string | null, secrets: ReadSecrets): KnownSource {
    const made: KnownSource = {
      definition: source,
      version,
      open: openOnce(source, secrets),
      store: createStoreEvent(db, source, version),
      rejections: known.get(source.name)?.rejections ?? createRejections(db, source.name, parts.ports),
    }
    known.set(source.name, made)
    return made
  }

  return {
    recall(name) {
      const [declared, found] = [sources?.find(name), known.get(name)]
      // a hot reload can replace a declaration
      if (declared !== undefined)
        return found?.definition === declared.definition
          ? found
          : remember(declared.definition, null, () => declared.secrets(sources!.env))
      return found
    },
    async load(name) {
      const [stored] = await find([name])
      if (stored === undefined) {
        known.delete(name)
        throw noSource()
      }
      const found = known.get(name)
      if (found?.version === stored.version) return found
      return remember(
        stored,
        stored.version,
        async () => JSON.parse(await openSecret(sealer, stored.sealed, `source ${name}`)) as SourceSecrets,
      )
    },
    all: () => known.values() as KnownSource[],
  }
}

type ReadSecrets = () => SourceSecrets | Promise<SourceSecrets>

/** Keeps the result, not the promise, because on Workers, a promise belongs to one request. */
function openOnce(source: SourceDefinition, secrets: ReadSecrets): KnownSource['open'] {
  let opened: OpenSource | undefined
  return async () => {
    try {
      return (opened ??= await openSource(source, await secrets()))
    } catch (error) {
      // a 5xx, so that the provider tries again
      throw new MillraceError(
        'INVALID_SETTING',
        `the source ${source.name} cannot verify requests: ${describeError(error)}`,
      )
    }
  }
}
