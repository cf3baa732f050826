import type { Failure } from '../api.ts'

/** Each cause of a failure in plain words, and what to do about it. */
export const causes: Record<Failure['cause'], { title: string; advice: string }> = {
  dns: {
    title: 'The host name can’t be found',
    advice: 'Check the URL for a typo, and that the name has a public DNS record.',
  },
  tls: {
    title: 'The certificate or TLS setup isn’t valid',
    advice:
      'Use a current certificate for this host name from a public authority, with its full chain. Don’t require a client certificate.',
  },
  timeout: {
    title: 'The endpoint doesn’t answer in time',
    advice: 'Answer at once, and do slow work afterwards. Check that no firewall drops the requests.',
  },
  connection: {
    title: 'The connection fails',
    advice:
      'If it is refused, check the host, port and firewall, and that the server is running. If it is reset, the server may crash or require a client certificate, which isn’t sent.',
  },
  'forbidden-address': {
    title: 'The address isn’t allowed',
    advice: 'Use an https URL whose name points to a public address.',
  },
  proxy: {
    title: 'The sender’s proxy fails',
    advice:
      'The endpoint isn’t at fault. The sender has to check that its proxy is running and allows this address and port.',
  },
  redirect: {
    title: 'The endpoint redirects',
    advice:
      'Redirects aren’t followed. Use the final URL. If it is a login page, exempt the endpoint from the login.',
  },
  unauthorized: {
    title: 'The endpoint denies access',
    advice:
      'Check that it uses the current signing secret and the raw body, and that no firewall is in the way. If it needs a login, check the authentication settings.',
  },
  'access-token': {
    title: 'The OAuth server gives no access token',
    advice:
      'Check the token URL, client ID, scope and audience in the settings, and that the client secret hasn’t expired.',
  },
  'not-found': {
    title: 'Nothing accepts requests at this URL',
    advice: 'Check the path, and that the route is deployed and accepts POST.',
  },
  'rate-limit': {
    title: 'The endpoint limits the rate of requests',
    advice: 'Raise its limit, or exempt these requests from it.',
  },
  rejected: {
    title: 'The endpoint rejects the request',
    advice: 'Read its response. Check how it verifies the signature, and which sizes and types it accepts.',
  },
  'server-error': {
    title: 'The endpoint answers with a server error',
    advice: 'Look in the server’s log.',
  },
  other: { title: 'Attempts are failing', advice: 'Fix the error below, then try again.' },
}

export const statusWords = {
  fromCode: 'A 500 usually means that its code has thrown an error.',
  fromProxy: (status: string): string =>
    `A ${status} often comes from a proxy: the server is down or too slow, or it dropped the request.`,
}

/** What the status of a server error usually means, after a space. */
export function explainStatus(words: typeof statusWords, error: string): string {
  const status = /^answered (50[0234]|52\d)/.exec(error)?.[1]
  if (status === undefined) return ''
  return ` ${status === '500' ? words.fromCode : words.fromProxy(status)}`
}
