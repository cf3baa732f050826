import type { Client } from 'millrace/client'

export type HistoryEntry = Awaited<ReturnType<Client['webhooks']['history']>>[number]

/** What the console and the portal call an endpoint's changes, in English. */
export const historyWords = {
  title: 'History',
  none: 'No recent changes',
  created: 'Created',
  deleted: 'Deleted',
  changed: (names: string): string => `Changed: ${names}`,
  paused: 'Paused',
  resumed: 'Resumed',
  suspended: 'Suspended',
  unsuspended: 'Suspension ended',
  secret: 'Signing secret replaced',
  disabled: 'Disabled',
  resent: 'Resend started',
  resendStopped: 'Resend stopped',
  skipped: 'Waiting events skipped',
  /** For entries of earlier releases, which don't say which it was. */
  offset: 'Events resent or skipped',
  otherSettings: 'Other settings',
  byPortal: 'In this portal',
  byCustomer: 'Through the API',
  byOperator: 'By the sender',
}

export type HistoryWords = typeof historyWords

/** Says what has happened. @param nameOf what the page calls a setting */
export function describeChange(
  { type, fields, state }: HistoryEntry,
  words: HistoryWords,
  nameOf: (field: string) => string,
): string {
  if (type !== 'webhook.updated') return type === 'webhook.created' ? words.created : words.deleted
  const { resent, resendStopped, skipped } = words
  const moves = { resent, resendStopped, skipped }
  const actions: Record<string, string | undefined> = {
    state: state === 'active' ? words.resumed : state === 'disabled' ? words.disabled : words.paused,
    suspended: state === 'suspended' ? words.suspended : words.unsuspended,
    secret: words.secret,
    offset: fields.some((field) => field in moves) ? undefined : words.offset,
    ...moves,
  }
  const settings = [...new Set(fields.filter((field) => !(field in actions)).map(nameOf))]
  const parts = fields.flatMap((field) => actions[field] ?? [])
  if (settings.length > 0) parts.push(words.changed(settings.join(', ')))
  return parts.join(' · ')
}
