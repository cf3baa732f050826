import type { Hono } from 'hono'
import type { Deployment } from '../../work/jobs/deployment.ts'
import type { Resources } from '../host/resources.ts'

/** The jobs and formats of an app. */
export interface GuestCode extends Pick<Resources, 'formats'> {
  deployment: Deployment
}

/**
 * An app that runs in the loops of a development server. With loops of its own, it would take over some of the
 * server's deliveries, which would then be missing in the terminal and in the metrics.
 */
export interface Guest {
  /**
   * Called when the tables exist, before any loop starts. Undefined: it stays out of this database.
   *
   * @param stops takes what has to end before the database does
   */
  join(
    resources: Resources,
    databaseUrl: string,
    stops: (() => Promise<void>)[],
  ): Promise<GuestCode | undefined>
  /** The path of its page, if it has joined. */
  readonly page: string | undefined
  /** Adds its routes to those of the server. */
  around(server: Pick<Hono, 'fetch'>): Pick<Hono, 'fetch'>
  /** Called when the server has printed its addresses. */
  begin(port: number): void
}
