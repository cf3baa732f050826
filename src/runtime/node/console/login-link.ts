import { createLoginCode } from '../../../server/http/session.ts'
import type { Clock } from '../../../base/ports/ports.ts'

/** Short, so that a link in the terminal's history is useless the next day. */
const linkMs = 3_600_000

/**
 * A login link with full access, valid for an hour. The code is after the `#`, which browsers don't send to
 * servers.
 */
export async function loginLink(
  { port, rootKey, page = '/' }: { port: number; rootKey: string; page?: string | undefined },
  clock: Pick<Clock, 'date'>,
): Promise<string> {
  return `http://localhost:${port}${page}#login=${await createLoginCode(rootKey, clock.date().getTime() + linkMs)}`
}
