import type { SendFailure, SendRequest } from './sender.ts'

/**
 * The headers that every sender adds. `identity`: a compressed answer could be a decompression bomb,
 * and we only need its start. `accept`: some firewalls refuse requests without it.
 */
export function prepareHeaders(headers: Record<string, string>): Record<string, string> {
  return { 'user-agent': 'Millrace', accept: '*/*', ...headers, 'accept-encoding': 'identity' }
}

/** The same, with names as a format has spelled them. This is the last step, so that all others compare lower case. */
export function spelledHeaders({ headers, spellings }: SendRequest): Record<string, string> {
  const all = prepareHeaders(headers)
  if (spellings === undefined) return all
  return Object.fromEntries(Object.entries(all).map(([name, value]) => [spellings.get(name) ?? name, value]))
}

/** The result for a URL that the target guard refuses by its spelling. */
export function forbiddenTarget(reason: string): SendFailure {
  return { kind: 'error', reason: 'forbidden', message: `the URL ${reason}`, durationMs: 0 }
}
