import { MillraceError } from '../../base/errors/millrace-error.ts'
import { logFailure, problemResponse } from '../../server/http/problem.ts'
import type { RoutedApp } from '../lifecycle/platform.ts'

/** Fails a request because of how the app is mounted. The advice holds no secret, so the response has it too. */
export async function refuseRequest(
  { ports, basePath }: RoutedApp,
  request: Request,
  advice: string,
): Promise<Response> {
  const error = new MillraceError('INVALID_SETTING', advice)
  logFailure(ports.log, request, error)
  const response = problemResponse(error)
  const problem = (await response.json()) as { type: string }
  return Response.json({ ...problem, type: basePath + problem.type, detail: advice }, response)
}
