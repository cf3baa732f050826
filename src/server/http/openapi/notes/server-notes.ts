import type { RouteName } from '../../../../base/api/routes/routes.ts'

/** About keys, sessions and the installation as a whole. */
export const serverNotes = {
  'DELETE /v1/keys/:id': [
    'The API key stops working at once in this process, and within 10 seconds in others. Requests that wait with ' +
      'it end.',
  ],
  'POST /v1/session': [
    'Sets a cookie for 7 days, which the console uses. A session can do what its key can, and ends when ' +
      "the key is revoked. A new root key ends all sessions. Scripts can't read the cookie, and only the " +
      "server's own pages can use it to change anything.",
  ],
  'GET /v1/overview': [
    'Has failing webhooks and queues, retries, dead letters, the age of the oldest waiting ' +
      'event, and the next schedules. `runs` says how many of the messages and dead letters are runs of ' +
      "jobs. `stalled` has work that is due and doesn't move, `stuck` what only a person can move, `disk` has sizes and growth, and `formats` " +
      'lists your own formats that have a problem. `capped` lists the counts that have stopped at a limit.',
    '`troubled` names up to 5 webhooks for each `problem`: `slowed`, `late`, `paused`, `flaky`, `retrying` and `dead`. `troubledCount` counts all that fail or have a problem. `uses` says whether there are jobs and queues. `oldSnapshot` names who blocks vacuum, or is null.',
  ],
  'GET /v1/activity': [
    '`span` is `hour` (60 minutes) or `day` (48 half hours). Events and runs only count while they are ' +
      "kept, and a failed run until it is retried. Millrace's own streams don't count. More than 10,000 " +
      'events, or 30,000 runs of one state, are estimated from a sample.',
  ],
  'GET /v1/search': [
    'Finds up to 20 tenants by a part of their name or description, and also a run by its dedupe key. ' +
      'Beyond 100,000 tenants, use the exact name.',
    '`byKey` has the events whose ordering key is like the text, among the latest 20,000. `acme 1042` only checks those of the tenant `acme`.',
  ],
  'GET /v1/workers': [
    'A `name` is `forwarder:HOST:ID`, `app:HOST:ID` or `drain:ID`. A process gets a new id at each ' +
      'start. All drains (worker invocations) with the same job and stream definitions share one, and are ' +
      'just `drain` without an app. Those of replaced definitions stay for at least a day.',
    'A `listening` process holds an advisory lock on its `LISTEN` connection. If it is killed, it ' +
      "leaves the list at once. If its whole host is gone, it leaves when Postgres's TCP keepalive fails. " +
      'While it reconnects, it can be missing for a moment, and keeps its name.',
    'A `polling` process renews its entry once a minute at most, and leaves after ' +
      '`MILLRACE_POLL_MAX_MS` and 90 seconds. A `sleeping` one renews it while it works. It leaves after ' +
      '`MILLRACE_SLEEP_AFTER_MS`, `MILLRACE_SLEEP_MAX_MS` and 90 seconds, even if it was killed while ' +
      'awake or stopped while asleep, or when its successor starts on the same host.',
    "Not listed are processes of another environment, the original's in a copy of the database, and `queue.work`.",
    "`name` is the `worker` of a delivery's attempt, of a run's failed attempt, and of a run. A run has " +
      'it while it is running, and after an attempt has ended it. It is null if the attempt was stored ' +
      "without a name, and for a tenant's key or token.",
  ],
  'GET /openapi.json': [
    'If you send a key with the scope `read`, it also lists your event types, as `webhooks`.',
    'An app only serves it with a key.',
  ],
} satisfies Partial<Record<RouteName, string[]>>
