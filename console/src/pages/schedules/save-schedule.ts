// The API only has a PUT, which creates a schedule or replaces all of it. So both ways to save read it first.
import { client, hasCode, type Schedule } from '../../api.ts'
import { formValues } from '../../parts/form-values.ts'
import { invalidInput } from '../../parts/invalid-input.ts'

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

/** A schedule with the very same settings doesn't take the name: it may be from a press whose answer was lost. */
export async function addSchedule(name: string, settings: Settings): Promise<Schedule> {
  const found = await client.schedules.get(name).catch((error: unknown) => {
    if (!hasCode(error, 'NOT_FOUND')) throw error
  })
  if (found && JSON.stringify(inputOf(settingsOf(found))) !== JSON.stringify(inputOf(settings)))
    throw invalidInput('name', 'is taken by another schedule: choose another name, or edit that one')
  return client.schedules.put(name, { ...inputOf(settings), catchUp: found?.catchUp })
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

function inputOf({ target: { kind, name }, cron, timeZone, everyMs, type, key, dataText }: Settings) {
  const timing = cron === null ? { everyMs: everyMs! } : { cron, timeZone: timeZone ?? 'UTC' }
  return { target: { kind, name }, ...timing, type, key, dataText }
}
