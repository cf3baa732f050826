// Without a queue, an app starts more invocations by ringing its own doorbell. A forwarder rings it when jobs are due.
import { createRingReader } from '../doorbell/answer-ring.ts'
import { ringDoorbell } from '../doorbell/ring-doorbell.ts'
import { MillraceError } from '../errors/millrace-error.ts'
import { pathBelow } from '../http/base-path.ts'
import type { Clock, Ports } from '../ports/ports.ts'
import type { Settings } from '../settings/settings.ts'

const path = '/doorbell'

/**
 * Returns a function that rings the app at MILLRACE_PUBLIC_URL; undefined if that or the root key isn't set.
 *
 * @param database its name, if there are several
 */
export function ownRinger(
  settings: Settings,
  ports: Ports,
  database?: string,
): (() => Promise<void>) | undefined {
  const { publicUrl, rootKey: secret } = settings
  if (publicUrl === null || secret === null) return undefined
  return () => ringApp(publicUrl, secret, ports, database)
}

/** Makes an app start a drain. @throws SERVER_UNREACHABLE */
export async function ringApp(
  publicUrl: string,
  secret: string,
  ports: Ports,
  database?: string,
): Promise<void> {
  const url = `${publicUrl}${path}${database === undefined ? '' : `?${new URLSearchParams({ database })}`}`
  const { status } = await ringDoorbell({ url, secret, ports, ring: { streamIds: 'all' } })
  if (status !== 202) throw new MillraceError('SERVER_UNREACHABLE', `${url} answered with status ${status}`)
}

export function isOwnRing(request: Request, basePath: string): boolean {
  return request.method === 'POST' && request.url.includes(path) && pathBelow(basePath)(request) === path
}

/** Answers a ring, and calls `onRing` if it is fresh and signed with the root key. */
export type OwnDoorbell = (request: Request, onRing: () => void) => Promise<Response>

export function createOwnDoorbell(rootKey: string, clock: Clock): OwnDoorbell {
  const read = createRingReader(rootKey, clock)
  return async (request, onRing) => {
    const ring = await read(request)
    if (ring instanceof Response) return ring
    onRing()
    return Response.json({}, { status: 202 })
  }
}
