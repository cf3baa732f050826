import { isMillraceError, MillraceError } from '../errors/millrace-error.ts'
import { parseJson } from '../json/scan.ts'

/**
 * Like parseJson, with advice on the mistakes that shells cause.
 *
 * @param what what the message calls the text: `data`, `line 7`
 * @throws INVALID_JSON, JSON_TOO_DEEP
 */
export function checkJson(text: string, what: string, envelopeLevels = 0): unknown {
  try {
    return parseJson(text, what, envelopeLevels)
  } catch (error) {
    if (!isMillraceError(error) || error.code !== 'INVALID_JSON') throw error
    throw new MillraceError('INVALID_JSON', `${error.message}${hint(text)}`, { details: error.details })
  }
}

function hint(text: string): string {
  if (/^[A-Za-z_][\w .-]*$/.test(text)) return ` (a JSON string needs double quotes: '"${text}"')`
  return /^[[{\s]*'/.test(text) ? ' (JSON only allows double quotes)' : ''
}
