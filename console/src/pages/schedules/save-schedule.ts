// The API only has a PUT, which creates a schedule or replaces all of it. So a change reads it first.
import { client, type Schedule } from '../../api.ts'
import { formValues } from '../../parts/form-values.ts'

/** What the form has fields for. */
type Settings = Pick<Schedule, 'target' | 'cron' | 'timeZone' | 'everyMs' | 'type' | 'key'> & {
  dataText: string
}

export function settingsIn(given: FormData): Settings {
  const { text } = formValues(given)
  return {
    target: { kind: text('kind') as 'queue' | 'stream', name: text('target') },
    ...(given.has('cron')
      ? { cron: text('cron'), timeZone: text('timeZone') || 'UTC', everyMs: null }
      : { cron: null, timeZone: null, everyMs: Math.round(Number(text('seconds')) * 1000) }),
    type: text('type') || null,
    key: text('key') || null,
    dataText: text('data'),
  }
}

/** Puts the user's changes over the schedule as it is now. @throws NOT_FOUND */
export async function changeSchedule(
  name: string,
  changes: Partial<Settings>,
  typed: Settings,
): Promise<Schedule> {
  const now = await client.schedules.get(name)
  const merged = { ...settingsOf(now), ...changes }
  // half of a calendar doesn't go with somebody else's interval
  const isTimingReplaced = (now.cron === null) !== (typed.cron === null)
  const hasTiming = ['cron', 'timeZone', 'everyMs'].some((field) => field in changes)
  const { cron, timeZone, everyMs } = isTimingReplaced && hasTiming ? typed : merged
  return client.schedules.put(name, {
    ...inputOf({ ...merged, cron, timeZone, everyMs }),
    catchUp: now.catchUp,
  })
}

function settingsOf({ dataText = 'null', ...schedule }: Schedule): Settings {
  return { ...schedule, dataText }
}

export function inputOf({ target: { kind, name }, cron, timeZone, everyMs, type, key, dataText }: Settings) {
  const timing = cron === null ? { everyMs: everyMs! } : { cron, timeZone: timeZone ?? 'UTC' }
  return { target: { kind, name }, ...timing, type, key, dataText }
}
