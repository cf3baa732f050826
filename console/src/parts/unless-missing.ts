import { isMillraceError } from 'millrace/errors'

/** What a request returns; null: its subject isn't there. A deletion that finds nothing has reached its goal. */
export function unlessMissing<Result>(request: Promise<Result>): Promise<Result | null> {
  return request.catch((error: unknown) =>
    isMillraceError(error) && error.code === 'NOT_FOUND' ? null : Promise.reject(error),
  )
}
