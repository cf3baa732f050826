// The providers whose requests don't name their type in one place.
import { isObject } from '../../base/json/is-object.ts'
import type { Payload } from './payload.ts'

/** What is most specific comes first: a transcription also has the status of its recording and its call. */
export function twilioType({ field }: Payload): string | undefined {
  const callback = field('StatusCallbackEvent')
  return (
    withStatus('message', field('MessageStatus') ?? field('SmsStatus')) ??
    field('EventType') ??
    withStatus('transcription', field('TranscriptionStatus')) ??
    withStatus('recording', field('RecordingStatus')) ??
    (field('ConferenceSid') && withStatus('conference', callback)) ??
    (field('RoomSid') && withStatus('video', callback)) ??
    withStatus('call', field('CallStatus')) ??
    // Event Streams send a list of CloudEvents
    field('0.type')
  )
}

/** The field that the app has subscribed to. In a batch, `messages` goes first, so that its jobs miss none. */
export function metaType({ data, field }: Payload): string | undefined {
  const fields = listAt(data, 'entry').flatMap((entry) => [
    ...listAt(entry, 'changes').map((change) => isObject(change) && change.field),
    ...listAt(entry, 'messaging').map(messagingField),
    ...listAt(entry, 'standby').map(() => 'standby'),
    ...listAt(entry, 'changed_fields'),
  ])
  if (fields.includes('messages')) return 'messages'
  return fields.find((name) => typeof name === 'string') ?? field('object')
}

/** Messenger's fields, by the member that their notifications have. Instagram's get the same names. */
const messagingFields = Object.entries({
  message: 'messages',
  postback: 'messaging_postbacks',
  delivery: 'message_deliveries',
  read: 'message_reads',
  reaction: 'message_reactions',
  message_edit: 'message_edits',
  optin: 'messaging_optins',
  referral: 'messaging_referrals',
  account_linking: 'messaging_account_linking',
  messaging_feedback: 'messaging_feedback',
  game_play: 'messaging_game_plays',
  policy_enforcement: 'messaging_policy_enforcement',
  pass_thread_control: 'messaging_handovers',
  take_thread_control: 'messaging_handovers',
  request_thread_control: 'messaging_handovers',
  app_roles: 'messaging_handovers',
})

function messagingField(item: unknown): string | undefined {
  if (!isObject(item)) return undefined
  if (isObject(item.message) && item.message.is_echo === true) return 'message_echoes'
  return messagingFields.find(([member]) => Object.hasOwn(item, member))?.[1]
}

function listAt(value: unknown, name: string): unknown[] {
  const list = isObject(value) ? value[name] : undefined
  return Array.isArray(list) ? list : []
}

/** `subject.action`, or the subject alone. */
export function withAction(subject: string | undefined, action: string | undefined): string | undefined {
  return subject && (withStatus(subject, action) ?? subject)
}

function withStatus(subject: string, status: string | undefined): string | undefined {
  return status && `${subject}.${status}`
}
