// Without a queue, an app starts more invocations by ringing its own doorbell. A forwarder rings it when jobs are due.
import { MillraceError } from '../../base/errors/millrace-error.ts'
import type { Ports } from '../../base/ports/ports.ts'
import { ringDoorbell } from './ring-doorbell.ts'

/**
 * Makes an app start a drain.
 *
 * @throws SERVER_UNREACHABLE
 */
export async function ringApp(publicUrl: string, secret: string, ports: Ports): Promise<void> {
  const url = `${publicUrl}/doorbell`
  const { status } = await ringDoorbell({ url, secret, ports, ring: { streamIds: 'all' } })
  if (status === 202) return
  const isRedirect = status >= 300 && status < 400
  const advice = isRedirect ? ": set the app's MILLRACE_PUBLIC_URL to an address that doesn't redirect" : ''
  throw new MillraceError('SERVER_UNREACHABLE', `${url} answered with status ${status}${advice}`)
}

/** Wakes the app that has the code of some jobs, or the format of some webhooks (W11). It only logs a failure: another try follows. */
export async function ringFor(
  due: 'Jobs' | 'Webhooks',
  url: string,
  rootKey: string | null,
  ports: Ports,
): Promise<void> {
  if (rootKey === null)
    return ports.log.warn({ url }, `${due} are due: to wake their app, set MILLRACE_ROOT_KEY to the app's`)
  await ringApp(url, rootKey, ports).catch((error: unknown) =>
    ports.log.warn({ url, err: error }, `Could not wake an app for its ${due.toLowerCase()}; retrying later`),
  )
}
