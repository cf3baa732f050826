// The headers that Millrace gives to the message of a run. The SQL functions use the same names.

/** The tenant that the run belongs to. `send_messages` reads it. */
export const tenantHeader = 'millrace-tenant'

/** The stream whose event has started the run. Only `route_to_job` gives it (I4). */
export const streamHeader = 'millrace-stream'

/** The key of the run's event, if the run may have another; '': it has none. */
export const eventKeyHeader = 'millrace-event-key'

/** The run hasn't got its options yet: see src/work/jobs/decide-run.ts. */
export const undecidedHeader = 'millrace-undecided'

/** `save_steps` adds it, so a run without it has nothing to load. */
export const stepsHeader = 'millrace-steps'

/** `append_entries` adds it, so a run without it has emitted nothing. */
export const outputHeader = 'millrace-output'

/** A claim adds it for a run with `finishWithinMs`. It isn't stored. */
export const timeLeftHeader = 'millrace-time-left-ms'

/** The position of the last step that a run had seen when it was suspended: see src/work/steps/replay-mark.ts. */
export const reachedHeader = 'millrace-reached'

/** An alert has led to this run or event: see src/app/jobs/alert-mark.ts. */
export const alertHeader = 'millrace-alert'

/** The `onEnd` of a job is a job with this after its name. */
export const endHookSuffix = '.onEnd'

/** `hook_headers` gives these to the message of a hook: `onFailure`, or `onEnd` after any ending. */
export const failureHeaders = {
  id: 'millrace-failed-run',
  key: 'millrace-failed-key',
  error: 'millrace-error',
} as const

/** Marks data that the app's schema has accepted: see src/app/jobs/check-data.ts. */
export const checkedHeader = 'millrace-checked'

/** The schedule that has sent the message. `send_messages` gives it that schedule's tenant and dedupe key. */
export const scheduleHeader = 'millrace-schedule'

/** They steer a run, so only Millrace sets them. A sender may set the others. `send_message.sql` lists them too. */
export const steeringHeaders: readonly string[] = [
  streamHeader,
  'millrace-offset',
  'millrace-published-at',
  eventKeyHeader,
  undecidedHeader,
  stepsHeader,
  outputHeader,
  timeLeftHeader,
  reachedHeader,
  scheduleHeader,
  ...Object.values(failureHeaders),
]

/** Returns a copy without the {@link steeringHeaders}. */
export function withoutSteering(headers: Record<string, string>): Record<string, string> {
  return Object.fromEntries(Object.entries(headers).filter(([name]) => !steeringHeaders.includes(name)))
}
