import { isMillraceError, MillraceError } from '../../base/errors/millrace-error.ts'
import { assertReadableName } from '../../base/names/names.ts'
import { createKnownSources, type KnownSource, type SourceParts } from './known-sources.ts'
import type { Accepted, OpenSource } from './open-source.ts'

/** Checks a request with the keys of its source. It is called again if those turn out to be outdated. */
export type Check = (source: OpenSource) => Promise<Accepted>

/** Takes the requests to all sources. */
export interface Inbound {
  /**
   * Checks a request and commits its event (I1). One statement, once the process knows the source.
   *
   * @returns the answer for the provider, and the number of the stream; null: it was a handshake
   * @throws NOT_FOUND, what `check` throws, and errors of the database
   */
  receive(name: string, check: Check): Promise<{ response: Response; streamId: number | null }>
  /** Stores what only this process knows: the app's declarations, and the latest rejections. */
  flush(): Promise<void>
}

/** Each try after the second needs another change of the source during the request. */
const maxTries = 4

export function createInbound(parts: SourceParts): Inbound {
  const known = createKnownSources(parts)
  return {
    async receive(name, check) {
      assertReadableName('source', name)
      const recalled = known.recall(name)
      let source = recalled ?? (await known.load(name))
      const isDeclared = source.version === null
      for (let attempt = 1; attempt <= maxTries; attempt++) {
        const outcome = await outcomeOf(source, check)
        if (isMillraceError(outcome) || outcome.event === null) {
          // no statement has checked the version, and the secret may just have changed
          const current = isDeclared || source !== recalled ? source : await known.load(name)
          if (current === source)
            return { response: await answerWithoutEvent(source, outcome), streamId: null }
          source = current
          continue
        }
        await parts.sources?.ready()
        const streamId = await source.store(outcome.event)
        await source.rejections.saveIfDue()
        if (streamId !== null) return { response: outcome.response, streamId }
        source = await known.load(name)
      }
      throw new MillraceError('DATABASE_BUSY', 'the source is being changed by other requests')
    },
    async flush() {
      await parts.sources?.ready()
      for (const { rejections } of known.all()) await rejections.save()
    },
  }
}

async function outcomeOf(source: KnownSource, check: Check): Promise<Accepted | MillraceError> {
  try {
    return await check(await source.open())
  } catch (error) {
    if (isMillraceError(error)) return error
    throw error
  }
}

async function answerWithoutEvent(
  { version, rejections }: KnownSource,
  outcome: Accepted | MillraceError,
): Promise<Response> {
  if (!isMillraceError(outcome)) return outcome.response
  rejections.add(outcome)
  // for a declared source, the database may be asleep (I3)
  if (version !== null) await rejections.saveIfDue()
  throw outcome
}
