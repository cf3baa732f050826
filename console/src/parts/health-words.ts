/**
 * How an endpoint is doing, in English. The portal has translations. Only attempts "fail", and every event that is
 * still to be delivered "waits".
 */
export const healthWords = {
  title: 'Health',
  behind: (time: string): string => `${time} behind`,
  failed: 'Failed attempts',
  ofLast: (failed: number, all: number): string => `${failed} of the last ${all}`,
  failingSince: (date: string): string => `no success since ${date}`,
  typical: 'Typical time',
  timeout: (time: string): string => `limit: ${time}`,
  waiting: 'Waiting events',
  oldest: (time: string): string => `oldest: ${time}`,
  deadline: 'Deadline',
  disables: 'disabled then, if still failing',
  deletes: 'the oldest waiting event is deleted',
  lastAttempts: 'Last attempts',
  chart: (streak: number, hasFailed: boolean): string =>
    `Chart of the last attempts and their durations. ${hasFailed ? 'Failures' : 'Successes'} in a row at its end: ${streak}.`,
}

export const recoveryWords = {
  send: 'Send undelivered events',
  enable: 'Turn on and send',
  changed: 'Settings changed after this error.',
  queued: (count: string): string => `Events queued for sending: ${count}.`,
  none: 'There were no events to send again.',
  keepOpen: 'Keep this page open.',
  earlier: 'Some events wait for a retry after an earlier error',
  unordered:
    'Sending single events can let later ones pass those that were given up. To keep the order, use “Send undelivered events”.',
  othersFollow: 'The other waiting events follow.',
  held: 'Nothing is sent until deliveries are resumed.',
}

/** A slowdown is never called a pause, which is what a person does. */
export const slowdownWords = {
  title: 'Slowed down',
  refused: 'The endpoint has refused many events in a row, so deliveries slow down for a minute at a time.',
  requested: 'The endpoint has asked for a wait, so nothing is sent for up to a minute.',
  rate: (rate: string): string => `Requests per second: about ${rate}.`,
  lasted: (time: string): string => `This has gone on for ${time}.`,
  advice: 'If events arrive too late, raise the endpoint’s rate limit.',
  chatAdvice:
    'Slack and Discord limit how fast messages arrive. If they come too late, choose fewer event types.',
}

export interface Wording {
  language: string
  health: typeof healthWords
  recovery: typeof recoveryWords
  slowdown: typeof slowdownWords
}

export const english: Wording = {
  language: 'en-GB',
  health: healthWords,
  recovery: recoveryWords,
  slowdown: slowdownWords,
}
