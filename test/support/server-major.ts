import pg from 'pg'
import { inject } from 'vitest'

const admin = new pg.Client(inject('adminUrl'))
await admin.connect()
const { rows } = await admin
  .query(`select current_setting('server_version_num')::integer / 10000 as major`)
  .finally(() => admin.end())

/** The major version of this run's Postgres. */
export const serverMajor: number = rows[0].major
