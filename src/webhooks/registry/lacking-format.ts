import type { Executor } from '../../postgres/db/port.ts'
import { MillraceError } from '../../base/errors/millrace-error.ts'
import { readStoredFormats } from './stored-formats.ts'

/** The error for a request that needs a format which this process lacks. It says where to ask instead. One statement. */
export async function lackingFormat(
  on: Executor,
  { stream, format }: Record<'stream' | 'format', string>,
): Promise<MillraceError> {
  const stored = (await readStoredFormats(on, stream)).find(({ name }) => name === format)
  const where = stored?.appUrl == null ? '' : `, at ${stored.appUrl}`
  return new MillraceError(
    'CONFLICT',
    stored?.isLive === true
      ? `only the app that declares the format "${format}" can send this request: use the app's own console or API${where}`
      : `no current deployment declares the format "${format}", so nobody can send this request: deploy an app that has it`,
    { details: { field: 'format' } },
  )
}
