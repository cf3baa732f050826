import { invalidInput } from './invalid-input.ts'
import { parseDays } from './format.ts'

/** Reads the fields of a form. What can't be read is rejected, so that it stays there to be corrected. */
export function formValues(given: FormData) {
  const text = (name: string): string => String(given.get(name) ?? '').trim()
  return {
    text,
    /** Null: the field is empty. @throws INVALID_INPUT */
    number(name: string): number | null {
      if (text(name) === '') return null
      const value = Number(text(name))
      if (!Number.isFinite(value)) throw invalidInput(name, 'must be a number')
      return value
    },
    /** The milliseconds of a field that takes days, or a time with its unit. Null: it is empty. @throws INVALID_INPUT */
    duration(name: string): number | null {
      if (text(name) === '') return null
      const ms = parseDays(text(name))
      if (!Number.isFinite(ms))
        throw invalidInput(name, 'must be a number of days, or a time such as 12 hours or 2 weeks')
      return ms
    },
    /** Null: the field is empty. @throws INVALID_INPUT */
    json(name: string): unknown {
      if (text(name) === '') return null
      try {
        return JSON.parse(text(name))
      } catch (error) {
        // the browser says where
        throw invalidInput(name, `is not valid JSON: ${(error as Error).message}`)
      }
    },
  }
}
