/** What an app tells `millrace doctor` about itself. It has no secret, and no address. */
export interface Diagnosis {
  /** Of Millrace. */
  version: string
  platform: 'Cloudflare' | 'Vercel' | 'Netlify' | 'Deno' | 'Node'
  /**
   * Who does work that is due later: the platform's `queue`, a `forwarder` that rings the app, only the `cron`, the `workers`
   * of this process, or those of `another process`.
   */
  wokenBy: 'queue' | 'forwarder' | 'cron' | 'workers' | 'another process'
  /** On Cloudflare: whether Durable Objects are the `queue`. */
  hasObjects?: boolean | undefined
  /** How wakes reach the workers of this process, such as `listening` or `polling`. Absent: it has none. */
  wakes?: string | undefined
  /** How many connections Postgres allows the app, and MILLRACE_MAX_DRAINS. Absent: no drains connect to it directly. */
  connections?: { allowed: number; maxDrains: number } | undefined
  /** How many jobs the code declares. */
  jobs: number
  /** `unknown`: applied by a later version, which this one can't run with. */
  migrations: { applied: number; missing: string[]; unknown: string[] }
  /** Null: the migrations don't fit. */
  deployment: DeploymentReport | null
  /** What the checks of the database have found, unless it is `ok`. Needs the scope `read`. */
  findings?: Finding[]
}

/** The deployment that has answered, and those whose declarations apply. */
export interface DeploymentReport {
  /** The platform's id; null: it has none. */
  version: string | null
  environment: string | null
  /** Why it may not work on the database; null: it may. */
  problem: string | null
  /** Whether the database has a name, which keeps other processes out. */
  isNamed: boolean
  isLive: boolean
  /** Of the same app. */
  live: { id: number; version: string | null; appliedAt: string }[]
}

/** A test of the way that delayed work takes. */
export interface Probe {
  /** Null: it hasn't come back. */
  answer: { tookMs: number; version: string | null } | null
}

/** How long a probe is delayed. */
export const probeDelayMs = 2_000

/** The result of a check. */
export interface Finding {
  /** `note`: nothing to do. `warn`: works, but needs attention. `fail`: doesn't work. */
  level: 'ok' | 'note' | 'warn' | 'fail'
  topic: string
  text: string
}
