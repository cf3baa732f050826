import type { Db } from '../../postgres/db/port.ts'
import { quotedName, quotedText } from '../../postgres/db/sql-text.ts'
import {
  listIdleCommitTriggers,
  listLostWatches,
  listWatchedTables,
  type LostWatch,
  type WatchedTable,
} from '../../events/table-changes/watched-tables.ts'
import { counted } from '../../base/errors/text.ts'
import type { Finding } from '../../base/api/diagnosis.ts'

const topic = 'tables'

/** Whether the events of watched tables are complete. */
export async function watchedTables(db: Db): Promise<Finding[]> {
  const all = await listWatchedTables(db)
  const lost = await listLostWatches(db)
  const idle = await listIdleCommitTriggers(db)
  return [
    ...idle.map(idleFinding),
    ...all.flatMap((watched) => findingsOf(watched, all, db.schema)),
    ...lost.map(lostFinding),
  ]
}

function idleFinding({ table, name }: { table: string; name: string }): Finding {
  const text = `Millrace's trigger ${name} is disabled, so events that wait for their commit are lost. Run: alter table ${table} enable trigger ${name}`
  return { level: 'fail', topic, text }
}

function lostFinding({ name, replacement, open }: LostWatch): Finding {
  const drop = `run: drop function ${name} cascade`
  if (replacement !== null) {
    const text = `${replacement}: it was replaced or has lost its trigger, so changes are not published. Call watch_table again, or ${drop}`
    return { level: 'fail', topic, text }
  }
  if (open)
    return {
      level: 'fail',
      topic,
      text: `every role can publish changes of a dropped table. To end that, ${drop}`,
    }
  return {
    level: 'warn',
    topic,
    text: `a watched table or its trigger was dropped. Call watch_table again, or ${drop}`,
  }
}

function findingsOf(watched: WatchedTable, all: readonly WatchedTable[], schema: string): Finding[] {
  const { table, stream, outdatedColumns, newPartitions } = watched
  const findings: Finding[] = []
  const add = (level: Finding['level'], text: string): void =>
    void findings.push({ level, topic, text: `${table}: ${text}` })
  const again = `Watch it again, with today's names: ${callOf(watched, schema)}`
  const missing = watched.missingColumns.filter((name) => !outdatedColumns.includes(name))
  if (!watched.enabled)
    add(
      'fail',
      `one of its triggers is disabled, gone, or set to ALWAYS or REPLICA, so changes are missing or out of order. ${again}`,
    )
  for (const problem of replicaProblems(watched, schema)) add('fail', problem)
  if (watched.lacksGrants)
    add(
      'fail',
      `writes fail, because its trigger runs as ${watched.role}, which lacks grants. If you have watched this table, give that role those of \`millrace grants --role ROLE\`. If you haven't, drop the trigger`,
    )
  findings.push(...rightsFindings(watched, schema))
  for (const problem of identityProblems(watched, all, schema)) add('fail', problem)
  if (outdatedColumns.length > 0)
    add(
      'fail',
      `columns were renamed, dropped or given another expression: ${outdatedColumns.join(', ')}. ${again}`,
    )
  if (outdatedColumns.includes(watched.tenantColumn ?? ''))
    add(
      'fail',
      'without its tenant column, events reach no customer. Once it is watched again, `millrace backfill` sends the rows',
    )
  if (watched.keyChanged) add('fail', `its primary key has changed. ${again}`)
  if (missing.length > 0)
    add('warn', `recent events lack values that were too large or could not be used: ${missing.join(', ')}`)
  if (newPartitions > 0)
    add('note', `truncating its ${counted(newPartitions, 'new partition')} would not be published. ${again}`)
  if (watched.trigger === 'slow' && outdatedColumns.length === 0)
    add('note', `a column has another type, which can slow writes down. ${again}`)
  const as = watched.eventName === watched.name ? '' : `, as ${watched.eventName}.*`
  if (findings.length === 0) add('ok', `changes are published to ${stream}${as}`)
  return findings
}

/** What `migrate` would have repaired about a trigger, if it had the rights (T6). */
export function rightsFindings(watched: WatchedTable, schema: string): Finding[] {
  const { table, trigger, role, lendsTo, otherRoles } = watched
  const found = (level: Finding['level'], text: string): Finding[] => [
    { level, topic, text: `${table}: ${text}` },
  ]
  const call = callOf(watched, schema)
  const renew = `Run \`millrace migrate\` as that role. Or: ${call}`
  if (trigger === 'unsafe')
    return found(
      'fail',
      `its trigger is from an earlier release or open to every role, so others can act with the rights of ${role}. ${renew}`,
    )
  if (otherRoles.length > 0)
    return found(
      'warn',
      `its trigger's function can be changed or used by roles that have no rights over the table: ${otherRoles.join(', ')}. Run this with the rights of ${role} and of the table's owner: ${call}`,
    )
  if (trigger === 'earlier')
    return found('note', `its trigger is from an earlier release, and runs as ${role}. ${renew}`)
  if (lendsTo === null) return []
  return found(
    'warn',
    `its trigger runs as ${role}, so the table's owner ${lendsTo} may be able to use that role's rights. Give the table to ${role}. Or give ${lendsTo} CREATE on the table's schema and the grants of \`millrace grants --role ROLE\`, which cover all of Millrace's data. Then run this with the rights of both roles: ${call}`,
  )
}

/** The writers for which Postgres fires no trigger. */
function replicaProblems({ table, subscriptions, replicaRoles }: WatchedTable, schema: string): string[] {
  return [
    ...subscriptions.map(
      (name) =>
        `the subscription ${name} fills it, and those changes are not published. If the table has moved here, drop the subscription. Otherwise watch the table in the database that it comes from, and run here: select ${schema}.unwatch_table(${quotedText(table)})`,
    ),
    ...replicaRoles.map(
      (role) =>
        `a role writes it with session_replication_role = replica, and those changes are not published. Run this, and reconnect: alter role ${role} reset session_replication_role`,
    ),
  ]
}

/** Why subscribers may not get the changes of the table that they mean, or get those of another. */
function identityProblems(watched: WatchedTable, all: readonly WatchedTable[], schema: string): string[] {
  const { table, stream, eventName, replacement, children, waitingJobs } = watched
  const twins = all.filter(
    (other) =>
      other !== watched && !other.lacksGrants && other.stream === stream && other.eventName === eventName,
  )
  const problems = twins.map(
    (twin) =>
      `${twin.table} also publishes ${eventName}.* to ${stream}. Watch one of them with another stream`,
  )
  if (replacement !== null) {
    const unwatch = `select ${schema}.unwatch_table(${quotedText(table)})`
    // events get the name that a table has when it is first watched
    const watch = [eventName, quotedName(eventName)].some((name) => replacement.endsWith(`.${name}`))
      ? callOf({ ...watched, table: replacement }, schema)
      : `then rename it to ${eventName}, watch it, and rename it back`
    problems.push(
      `${replacement} has taken its name, and is not watched. To publish that table instead: ${unwatch}; ${watch}. To keep this one, watch it again`,
    )
  }
  if (children.length > 0)
    problems.push(
      `changes in the tables that inherit from it are not published: ${children.join(', ')}. Watch each of them, or use partitions`,
    )
  if (waitingJobs.length > 0)
    problems.push(
      `its events are still called ${eventName}.*, but jobs wait for ${watched.name}.*: ${waitingJobs.join(', ')}. Pass name: '${eventName}' to app.table`,
    )
  return problems
}

function callOf({ table, columns, stream, tenantColumn }: WatchedTable, schema: string): string {
  const tenant = tenantColumn === null ? '' : `, tenant_column => ${quotedText(tenantColumn)}`
  return `select ${schema}.watch_table(${quotedText(table)}, array[${columns.map(quotedText).join(', ')}], stream => ${quotedText(stream)}${tenant})`
}
