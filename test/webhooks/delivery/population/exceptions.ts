/** The endpoints that wait longer than with one of the earlier releases, by their numbers, and why. */
export const exceptions: { reason: string; forwarder: number[]; drains: number[] }[] = [
  {
    reason:
      'It gets more than it can take. Putting refused events off for minutes lets the others pass sooner, but multiplies the 99th percentile.',
    forwarder: [8, 76, 225, 352],
    drains: [],
  },
  {
    reason:
      'It gets more than it can take, and answers 500. Its retries slow down after a recovery, so some wait longer.',
    forwarder: [325],
    drains: [],
  },
  {
    reason:
      'A 503 may come from an event that crashes the receiver, so that event is no longer sent every second (W18).',
    forwarder: [248, 470, 493],
    drains: [29],
  },
  {
    reason:
      'It refuses everything for 20 seconds and asks for a minute, just as a limit by the minute does, so it gets that pause.',
    forwarder: [37],
    drains: [],
  },
  {
    reason:
      "One account's events are refused in a row, which looks like a limit of the whole endpoint until others have succeeded.",
    forwarder: [342],
    drains: [],
  },
  {
    reason:
      'One refusal no longer pauses a webhook (W4). Here, that pause had happened to outlast a cold start or a limit.',
    forwarder: [79],
    drains: [32, 79, 103],
  },
  {
    reason:
      'It has two limits, so finding its pace takes more refusals, and each costs a fixed `Retry-After`.',
    forwarder: [36],
    drains: [26],
  },
  {
    reason:
      'It is as late as with 0.7.0. With 0.6.0, its retries came at other times, and happened to miss some of the trouble.',
    forwarder: [453, 489],
    drains: [69],
  },
  {
    reason:
      'The 99th percentile is at the edge between two attempts, so it depends on the other endpoints. Among fewer, it is not late.',
    forwarder: [420, 443],
    drains: [],
  },
]
