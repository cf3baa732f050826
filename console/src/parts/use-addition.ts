import { useRef } from 'react'
import { invalidInput } from './invalid-input.ts'

interface Addition<Found, Made> {
  /** The form's field with the name. */
  field: string
  name: string
  values: object
  /** Returns what has this name. */
  find(): Promise<Found | null | undefined>
  put(): Promise<Made>
}

/** Adds something with a request that would also replace it. It refuses a name that is taken, unless an earlier press, whose answer was lost, has taken it. */
export function useAddition(): <Found extends object, Made>(
  addition: Addition<Found, Made>,
) => Promise<Found | Made> {
  const unanswered = useRef<string>(null)
  return async ({ field, name, values, find, put }) => {
    const request = JSON.stringify([name, values])
    const found = await find()
    if (found && (unanswered.current !== request || !hasValues(found, values)))
      throw invalidInput(field, 'exists already')
    unanswered.current = request
    const added = found ?? (await put())
    unanswered.current = null
    return added
  }
}

/** Only compares plain values: the server never shows secrets, and may complete objects. */
function hasValues(found: object, values: object): boolean {
  return Object.entries(found).every(
    ([name, value]) =>
      !(name in values) || value instanceof Object || value === values[name as keyof typeof values],
  )
}
