import type { UseQueryResult } from '@tanstack/react-query'
import { isMillraceError } from 'millrace/errors'

/** The last answer of a query, unless the server has since said that it is gone, or no longer for this user. */
export function stillTrue<Data>({
  data,
  error,
}: Pick<UseQueryResult<Data>, 'data' | 'error'>): Data | undefined {
  return isMillraceError(error) && ['NOT_FOUND', 'FORBIDDEN'].includes(error.code) ? undefined : data
}
