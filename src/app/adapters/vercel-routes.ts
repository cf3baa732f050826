import type { QueueClient } from '@vercel/queue'
import { MillraceError } from '../../base/errors/millrace-error.ts'
import { bearerToken } from '../../server/http/bearer-token.ts'
import { problemResponse } from '../../server/http/problem.ts'
import { sameText } from '../../webhooks/signing/same-text.ts'
import type { RoutedApp } from '../lifecycle/platform.ts'
import type { Runtime } from '../lifecycle/runtime.ts'
import { refuseRequest } from './refuse-request.ts'
import { leaveCronToLive } from './vercel-staged.ts'
import { isOnVercel, vercelBudgetMs } from './vercel.ts'

/** For hosts other than Vercel, whose limits we don't know. */
const otherBudgetMs = 25_000

/** A site that redirects to trailing slashes needs one in the cron's path, because Vercel's cron follows no redirect. */
export function isCron({ basePath }: RoutedApp, url: string | URL): boolean {
  return new URL(url).pathname.replace(/\/$/, '') === `${basePath}/cron`
}

/** Runs everything that is due, if the request has `CRON_SECRET`. */
export async function runCron(
  runtime: RoutedApp,
  request: Request,
  drain: () => unknown = () => runtime.drainAll(isOnVercel(process.env) ? vercelBudgetMs() : otherBudgetMs),
): Promise<Response> {
  const secret = process.env.CRON_SECRET?.trim()
  if (!secret) return refuseRequest(runtime, request, 'CRON_SECRET is not set: set it to a random string')
  if (!sameText(bearerToken(request.headers.get('authorization') ?? '') ?? '', secret))
    return problemResponse(new MillraceError('UNAUTHORIZED', 'send CRON_SECRET as the bearer token'))
  if (!(await leaveCronToLive(runtime))) await drain()
  return new Response(null, { status: 204, headers: { 'cache-control': 'no-store' } })
}

/**
 * Handles a call of Vercel Queues. Such a call has no credentials, so only a private function may pass it on.
 *
 * @param client undefined: this isn't Vercel, and so the function is public
 */
export async function consumeWake(
  runtime: Runtime,
  client: QueueClient | undefined,
  request: Request,
): Promise<Response> {
  if (client === undefined)
    return problemResponse(new MillraceError('NOT_FOUND', 'this route is for Vercel Queues'))
  const drain = async (wake: unknown): Promise<void> =>
    void (await runtime.drainWakes([wake], vercelBudgetMs()))
  // the client extends the timeout meanwhile; if the function is killed, the wake comes again after it
  return client.handleCallback(drain, { visibilityTimeoutSeconds: 60 })(request)
}
