import { readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { refuseSetting } from '../postgres/db/address/read-address.ts'
import { createNeonGateway, type NeonGateway } from '../postgres/gateway/neon-gateway.ts'
import { withLocalKeys } from '../runtime/node/local-keys.ts'
import { createTerminalLog } from '../runtime/node/log.ts'
import { migrateDatabase, openDatabase } from '../runtime/node/open-database.ts'
import type { Log } from '../base/ports/ports.ts'
import { aborted } from '../base/ports/sleep.ts'
import type { Settings } from '../admin/settings/settings.ts'
import { forDevelopment, originOf, settingsIn, startingEmbedded } from './chosen-database.ts'
import type { Io } from './io.ts'
import { printable } from './printable.ts'

/** Runs a migrated database and a gateway for Neon's driver, for an app that does its own work. */
export async function runDevDatabase(anywhere: Io, { port }: { port?: number }): Promise<void> {
  const io = forDevelopment(anywhere)
  const say = (line: string): void => io.stdout.write(`${line}\n`)
  const log = createTerminalLog((line) => io.stderr.write(`${printable(line)}\n`))
  const settings = await withLocalKeys(assertServer(startingEmbedded(settingsIn(io), io)))
  if (settings.databaseUrl !== null) say(`Using ${originOf(io)}.`)
  const opened = await openDatabase(settings, { log, applicationName: 'millrace dev', progress: say })
  let gateway: NeonGateway | undefined
  try {
    const url = opened.url ?? settings.databaseUrl!
    // first, because it refuses a database with TLS, which isn't one for development
    gateway = await startGateway(url, settings.dataDir, port, log)
    await migrateDatabase(opened.db, settings, { signal: io.signal })
    say(`
The database is running, and nothing is delivered from here. Put this into .dev.vars:

DATABASE_URL=${url}
MILLRACE_NEON_GATEWAY=${gateway.host}:${gateway.port}
MILLRACE_ROOT_KEY=${settings.rootKey}
MILLRACE_ENCRYPTION_KEY=${settings.encryptionKey}
MILLRACE_ALLOW_INSECURE_TARGETS=1

Press Ctrl-C to stop. Your data and these settings are kept.`)
    await aborted(io.signal)
  } finally {
    await gateway?.close()
    await opened.close()
  }
}

function assertServer(settings: Settings): Settings {
  if (settings.databaseUrl === null && settings.embedded === 'pglite')
    refuseSetting('MILLRACE_EMBEDDED', 'is pglite, which other processes cannot connect to: unset it')
  return settings
}

/** The port is in the app's settings, so the data folder remembers it. */
async function startGateway(
  connectionString: string,
  dataDir: string,
  wanted: number | undefined,
  log: Log,
): Promise<NeonGateway> {
  const file = join(dataDir, 'gateway-port')
  const port = wanted || Number(await readFile(file, 'utf8').catch(() => '')) || 0
  const gateway = await createNeonGateway({ connectionString, port, log }).catch((error: Error) => {
    if ((error.cause as NodeJS.ErrnoException | undefined)?.code !== 'EADDRINUSE') throw error
    return refuseSetting('--port', `${port} is in use, maybe by this command: stop that, or choose another`)
  })
  await writeFile(file, `${gateway.port}\n`)
  return gateway
}
