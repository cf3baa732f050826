import { MillraceError } from 'millrace/errors'

/** A form's own objection to a field. It has the shape of the server's, so that the form shows both alike. */
export function invalidInput(field: string, problem: string): MillraceError {
  return new MillraceError('INVALID_INPUT', `${field} ${problem}`, { details: { field } })
}
