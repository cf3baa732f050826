import type { Db } from '../../db/port.ts'
import { quotedText } from '../../db/quoted-text.ts'
import { listLostWatches, listWatchedTables, type WatchedTable } from '../../table-changes/watched-tables.ts'
import { counted } from '../server-command.ts'
import type { Finding } from './finding.ts'

const topic = 'tables'

/** Whether the events of watched tables are complete. Nothing if none is watched. */
export async function watchedTables(db: Db): Promise<Finding[]> {
  const lost = (await listLostWatches(db)).map((name): Finding => {
    const text = `a watched table or its trigger was dropped. Call watch_table again, or run: drop function ${name} cascade`
    return { level: 'warn', topic, text }
  })
  return [...(await listWatchedTables(db)).flatMap((watched) => findingsOf(watched, db.schema)), ...lost]
}

function findingsOf(watched: WatchedTable, schema: string): Finding[] {
  const { table, stream, outdatedColumns, newPartitions } = watched
  const findings: Finding[] = []
  const add = (level: Finding['level'], text: string): void =>
    void findings.push({ level, topic, text: `${table}: ${text}` })
  const again = `Watch it again, with today's names: ${callOf(watched, schema)}`
  const missing = watched.missingColumns.filter((name) => !outdatedColumns.includes(name))
  if (!watched.enabled) add('fail', `its trigger is disabled, so changes are not published. ${again}`)
  if (outdatedColumns.length > 0)
    add(
      'fail',
      `columns were renamed, dropped or given another type or expression: ${outdatedColumns.join(', ')}. ${again}`,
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
  if (findings.length === 0) add('ok', `changes are published to ${stream}`)
  return findings
}

function callOf({ table, columns, stream, tenantColumn }: WatchedTable, schema: string): string {
  const tenant = tenantColumn === null ? '' : `, tenant_column => ${quotedText(tenantColumn)}`
  return `select ${schema}.watch_table(${quotedText(table)}, array[${columns.map(quotedText).join(', ')}], stream => ${quotedText(stream)}${tenant})`
}
