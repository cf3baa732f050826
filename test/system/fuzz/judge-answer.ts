import { errorStatuses } from '../../../src/base/errors/codes.ts'
import { departures, problemsOf } from '../../server/http/suite/conformance.ts'
import type { FuzzRequest } from './make-request.ts'
import type { Answer } from './send-request.ts'

/** What is wrong with an answer, in words; nothing: all is well. */
export function faultsOf(request: FuzzRequest, answer: Answer): string[] {
  if (answer.kind === 'cut') return []
  if (answer.kind === 'silence') return [`no answer within ${answer.afterMs} ms`]
  if (answer.kind === 'broken') return [`no answer: ${answer.reason}`]
  const { status, type, text } = answer
  if (status >= 500 && request.operation.responses[String(status)] === undefined)
    return [`${status}: ${text.slice(0, 200)}`]
  if (request.method === 'HEAD' || type.startsWith('text/event-stream')) return []
  const path = new URL(request.path.split('?')[0]!, 'http://any').pathname
  const problems = problemsOf({ method: request.method, path, status, type, text })
  if (problems.length > 0) return problems
  return status >= 400 ? wrongCode(status, text) : tookWhatIsForbidden(request)
}

/** The code of a problem decides its status. */
function wrongCode(status: number, text: string): string[] {
  const { code } = JSON.parse(text) as { code: string }
  if (!Object.hasOwn(errorStatuses, code)) return [`the code ${code} is not documented`]
  const expected: number = errorStatuses[code as keyof typeof errorStatuses]
  return expected === status ? [] : [`${code} came with ${status}`]
}

/** A body that was taken has to be one that the document allows. */
function tookWhatIsForbidden({ operation, method, headers, body }: FuzzRequest): string[] {
  const schema = operation.requestBody?.content['application/json']?.schema
  const isJson = headers['content-type'] === 'application/json'
  if (schema === undefined || body === null || !isJson || method !== operation.method) return []
  if (body.length === 0 && operation.requestBody?.required === false) return []
  const value = parsed(body)
  if (value === undefined) return ['taken, though the body is no JSON']
  return departures(value, schema, 'body').map((what) => `taken, though ${what}`)
}

function parsed(body: Uint8Array): unknown {
  try {
    return JSON.parse(new TextDecoder().decode(body))
  } catch {
    return undefined
  }
}
