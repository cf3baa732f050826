import { isMillraceError } from '../../base/errors/millrace-error.ts'
import { typeMatcher } from '../../events/streams/type-filter.ts'
import type { Call } from '../server-command.ts'

/**
 * Returns a function that warns of an endpoint's types that match none of the stream's, because the customer would wait
 * for them in vain. A stream that declares no types may have any. One request, for the first endpoint with types.
 */
export function createTypeCheck(
  { client, options, cli }: Call<object>,
  stream: string,
): (types: readonly string[] | null | undefined) => Promise<string[]> {
  let declared: Promise<string[]> | undefined
  async function read(): Promise<string[]> {
    try {
      return (await client.eventTypes.list(stream, options)).map(({ type }) => type)
    } catch (error) {
      if (!isMillraceError(error)) throw error
      // webhooks have been created by now, and must still be reported
      cli.io.stderr.write(`The stream's types could not be read, so none are checked (${error.code}).\n`)
      return []
    }
  }
  return async (types) => {
    if (!types) return []
    const known = await (declared ??= read())
    if (known.length === 0) return []
    return types.filter((type) => !known.includes(type) && !known.some(typeMatcher([type]))).map(warningOf)
  }
}

/** A value in the wrong column may be a secret, so only what looks like the name of a type is printed. */
function warningOf(type: string): string {
  const isName = /^[a-z_:*-]{1,40}$/.test(type) || (/^[\w.:*-]{1,64}$/.test(type) && type.includes('.'))
  return `types has ${isName ? `"${type}", which` : 'an entry that'} the stream does not declare`
}
