import type { Log } from '../../base/ports/ports.ts'

/** Warns if workers are asked for on AWS Lambda. Netlify runs on it too, but has advice of its own. */
export function warnOnLambda(log: Log): void {
  if (!globalThis.process?.env.AWS_LAMBDA_FUNCTION_NAME || 'Netlify' in globalThis) return
  log.warn(
    {},
    'AWS Lambda freezes a function after each response, so workers cannot run jobs and webhooks on time here. Use serverless() from millrace/serverless instead of starting the app, or start it in a long-lived process',
  )
}
