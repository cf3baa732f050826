import type { JsonSchema } from '../../base/api/event-type.ts'
import { describeError } from '../../base/errors/describe-error.ts'
import { describeSchema } from '../../events/event-types/describe-schema.ts'
import { jsonOf } from '../../events/event-types/event-types-handle.ts'
import type { EventTypeDeclaration, StreamDeclaration } from '../../work/jobs/declarations.ts'
import type { Log } from '../../base/ports/ports.ts'
import { jsonTextOf } from '../../base/json/json-text-of.ts'
import { chatRulesOf, textsOf } from '../../webhooks/sending/formats/chat-rules.ts'
import type { DeclaredStream } from '../lifecycle/declared.ts'
import type { DescribedEvent } from './stream-types.ts'

type Warn = (reason: string) => void
type StoredJson = Pick<EventTypeDeclaration, 'schema' | 'example' | 'patternBytes'>

/** What the database gets to know of a stream. What the catalogue can't hold is left out, with a warning. */
export async function declarationOf(
  { name, retention, events, formats }: DeclaredStream,
  log: Log,
): Promise<StreamDeclaration> {
  const eventTypes: EventTypeDeclaration[] = []
  for (const [type, event] of events ?? []) {
    const { description = '', version = null, deprecated = false, onMismatch = 'refuse' } = event
    const json = await storedJson(event, (reason) =>
      log.warn(
        { stream: name, type, reason },
        "The catalogue leaves out an event type's schema or example. The app still checks its events",
      ),
    )
    eventTypes.push({ type, description, version, deprecated, onMismatch, ...json })
  }
  return { name, retention, eventTypes, ...storedFormats(formats) }
}

/** A stream without formats is stored as earlier releases store it, so their deployments stay the same. */
function storedFormats(formats: DeclaredStream['formats']): Pick<StreamDeclaration, 'formats'> {
  const names = [...(formats?.keys() ?? [])].toSorted()
  if (names.length === 0) return {}
  return {
    formats: names.map((name) => {
      const format = formats!.get(name)
      return { name, chat: chatRulesOf(format)?.service, texts: textsOf(format)?.toSorted() }
    }),
  }
}

async function storedJson({ schema, example }: DescribedEvent, warn: Warn): Promise<StoredJson> {
  const stored = await firstStorable(describeSchema(schema), warn)
  if (example === undefined) return stored
  try {
    return await jsonOf({
      schema: JSON.parse(stored.schema ?? 'null'),
      example: JSON.parse(jsonTextOf(example, 'example')),
    })
  } catch (error) {
    warn(describeError(error))
    return stored
  }
}

function firstStorable([schema, ...looser]: readonly JsonSchema[], warn: Warn): Promise<StoredJson> {
  return jsonOf({ schema }).catch((error: unknown) => {
    if (looser.length === 0) warn(describeError(error))
    return firstStorable(looser, warn)
  })
}
