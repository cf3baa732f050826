import type { FailedAttempt } from '../../api.ts'

export type Thrown = FailedAttempt['error']['causes'][number]

/** Of a package or the runtime. In a bundle, only their names tell the functions of Millrace that create errors. */
const foreign =
  /node_modules[\\/]|[ (](?:node|ext|cloudflare[\w-]{0,20}):|\b(?:errorFor|giveUp|retryAfter) \(/

export const isOwnFrame = (frame: string): boolean => /:\d/.test(frame) && !foreign.test(frame)

/** A stack begins with the message, which can quote another stack. Either may have been cut. */
export function framesOf({ message, stack }: Thrown): string[] {
  const quoted = message.split('\n').slice(1)
  const lines = (stack ?? '').split('\n').slice(1)
  const start = lines.findIndex((line, place) => !quoted[place]?.startsWith(line.replace(/…$/, '')))
  return start < 0 ? [] : lines.slice(start).filter((line) => /^\s+at /.test(line))
}

/** The last attempt. If the handler has only passed on the failure of a step, that step's. */
export function causeAmong(attempts: FailedAttempt[]): FailedAttempt | undefined {
  const last = attempts.at(-1)
  if (last?.error.fields.code !== 'STEP_FAILED' || last.error.causes.length === 0) return last
  const failed = (last.error.fields.details as { step?: unknown } | null | undefined)?.step
  return attempts.findLast(({ step }) => step !== null && step === failed) ?? last
}

/** The innermost frame of the app's own code: `at charge (billing.ts:12:9)`. */
export function failingLine(error: FailedAttempt['error']): string | undefined {
  // the frames of that error are Millrace's; its cause may be from a called run
  const thrown = error.fields.code === 'STEP_FAILED' ? error.causes[0] : error
  return thrown && framesOf(thrown).find(isOwnFrame)?.trim()
}
