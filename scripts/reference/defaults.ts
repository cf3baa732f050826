// A comment states its option's default, so that editors show it. Where the code has a table of defaults, the two must agree.
import type { Schema } from '../../src/base/api/json-schema.ts'
import { expiresInSeconds } from '../../src/base/api/token.ts'
import { webhookBeginning, webhookChoices, webhookSettings } from '../../src/base/api/webhook.ts'
import { validateMessage } from '../../src/work/queues/validate-message.ts'
import type { Field } from './read-types.ts'

const defaultsOf = (table: Record<string, Schema>): Record<string, unknown> =>
  Object.fromEntries(Object.entries(table).map(([name, schema]) => [name, schema.default]))

const message = validateMessage({ dataText: 'null' })
const token = defaultsOf({ expiresInSeconds })

/** By the interface that declares the options. */
const tables: Record<string, Record<string, unknown>> = {
  WebhookSettings: defaultsOf(webhookSettings),
  WebhookChoices: defaultsOf(webhookChoices),
  WebhookInput: defaultsOf(webhookBeginning),
  NewToken: token,
  NewRunToken: token,
  NewPortalLink: token,
  NewMessage: { ...message },
  Backoff: message.backoff,
}

/** The default in the code, if the stated one doesn't begin with it. Null and `{}` are stated in words, such as "no limit". */
export function otherDefault({ owner, name }: Field, stated: string): string | undefined {
  const value = tables[owner]?.[name]
  if (value === undefined || typeof value === 'object') return undefined
  return stated.replaceAll(/[`,]/g, '').split(' ')[0] === String(value) ? undefined : String(value)
}
