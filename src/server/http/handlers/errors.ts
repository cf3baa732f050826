import type { errorRoutes } from '../../../base/api/routes/errors.ts'
import { errorTitles } from '../../../base/errors/code-titles.ts'
import { errorStatuses, retryableCodes, type ErrorCode } from '../../../base/errors/codes.ts'
import { MillraceError } from '../../../base/errors/millrace-error.ts'
import type { Handlers } from '../resource.ts'

/** `GET /errors/{code}`: the page that the `type` of a problem document links to. Open to everyone. */
export function errorHandlers(): Handlers<typeof errorRoutes> {
  return {
    'GET /errors/:code': (c) => {
      const code = c.req.param('code')
      if (!isErrorCode(code)) throw new MillraceError('NOT_FOUND', 'there is no such error code')
      return c.json({
        code,
        status: errorStatuses[code],
        retryable: retryableCodes.includes(code),
        title: errorTitles[code],
      })
    },
  }
}

function isErrorCode(code: string): code is ErrorCode {
  return Object.hasOwn(errorStatuses, code)
}
