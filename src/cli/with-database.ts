import { openDatabase, type OpenedDatabase } from '../runtime/node/open-database.ts'
import type { Settings } from '../admin/settings/settings.ts'
import { warnOfMistakenSettings } from '../admin/settings/unknown-settings.ts'
import { silentLog } from '../base/ports/system-ports.ts'
import { isNamedByFile, originOf, settingsIn, startingEmbedded } from './chosen-database.ts'
import type { Io } from './io.ts'
import { printable } from './printable.ts'
import { createStyle } from './style.ts'

/**
 * Opens the database that the environment names, and closes it after the work.
 *
 * @param applicationName what `pg_stat_activity` shows
 * @throws INVALID_SETTING, DATABASE_UNAVAILABLE, DATA_FOLDER_IN_USE
 */
export async function withDatabase(
  io: Io,
  applicationName: string,
  work: (opened: OpenedDatabase, settings: Settings) => Promise<void>,
): Promise<void> {
  // `migrate --deploy` takes the real environment, and must not pass by starting the database for development
  const settings = isNamedByFile(io) ? startingEmbedded(settingsIn(io), io) : settingsIn(io)
  const style = createStyle(io.stderr, io.env)
  warnOfMistakenSettings(io.env, {
    warn: (_, message) => io.stderr.write(`${style.yellow('warning')} ${printable(message)}\n`),
  })
  const progress = (line: string): void => {
    if (io.stderr.isTTY) io.stderr.write(`${style.dim(line)}\n`)
  }
  const opened = await openDatabase(settings, { log: silentLog, applicationName, progress })
  const description = `${opened.description} (${originOf(io)})`
  try {
    await work({ ...opened, description }, settings)
  } catch (error) {
    if (isNamedByFile(io)) io.stderr.write(`The database is ${description}.\n`)
    throw error
  } finally {
    await opened.close()
  }
}
