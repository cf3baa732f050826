import type { SendResult } from './sender.ts'

/** Shorter texts appear in answers by chance. */
const minLength = 6

/** Replaces credentials in an answer by `***`, because error pages often repeat the request, and answers are logged. */
export function hideCredentials(result: SendResult, credentials: readonly string[]): SendResult {
  if (result.kind === 'error') return result
  const { body, location } = result
  return {
    ...result,
    body: body && hideIn(body, credentials),
    location: location && hideIn(location, credentials),
  }
}

/** Also finds them without a scheme such as `Bearer`, and escaped for JSON or a URL. */
export function hideIn(text: string, credentials: readonly string[]): string {
  return credentials
    .flatMap((whole) => [whole, whole.slice(whole.indexOf(' ') + 1)])
    .filter(({ length }) => length >= minLength)
    .toSorted((a, b) => b.length - a.length)
    .flatMap((one) => [
      one,
      JSON.stringify(one).slice(1, -1),
      one.replaceAll('/', '\\/'),
      encodeURIComponent(one),
    ])
    .reduce((rest, one) => rest.replaceAll(one, '***'), text)
}
