import type { Settings } from '../../src/admin/settings/settings.ts'
import type { Guest } from '../../src/runtime/node/guest.ts'
import { createOrdersTable, readContents } from './contents.ts'
import type * as Example from './run-example.ts'

/**
 * Runs the example on an embedded database that is empty, or that has it already. It only places orders by itself
 * while the database has nothing else.
 *
 * @param stopping aborts at Ctrl-C
 */
export function createExampleGuest(stopping: AbortSignal): Guest {
  let example: typeof Example | undefined
  let isAlone = false
  return {
    get page() {
      return example?.page
    },
    async join({ db, settings }, databaseUrl, stops) {
      const { hasExample, hasOtherData } = await readContents(db)
      if (hasOtherData && !hasExample) return undefined
      isAlone = !hasOtherData
      await createOrdersTable(db)
      shareSettings(settings, databaseUrl)
      // only now, because the example reads DATABASE_URL when it is imported
      example = await import('./run-example.ts').catch(showMistake)
      stops.push(example.close)
      return example.code()
    },
    around: (server) => example?.around(server) ?? server,
    begin(port) {
      if (stopping.aborted) return
      example?.begin(port, isAlone).catch((error: unknown) => {
        if (!stopping.aborted) console.error(`! The example could not begin: ${String(error)}`)
      })
    },
  }
}

/** The command line prints an error as one line, without the place where it was thrown. */
function showMistake(error: unknown): never {
  console.error(error)
  throw new Error('The example has the error above. Fix it in examples/start, and start again.')
}

/** The server's settings may come from its folder or from a .env file, where an app doesn't look. */
function shareSettings(settings: Settings, databaseUrl: string): void {
  Object.assign(process.env, {
    DATABASE_URL: databaseUrl,
    DATABASE_URL_UNPOOLED: databaseUrl,
    MILLRACE_SCHEMA: settings.schema,
    MILLRACE_ENVIRONMENT: settings.environment ?? '',
    MILLRACE_ROOT_KEY: settings.rootKey,
    MILLRACE_ENCRYPTION_KEY: settings.encryptionKey,
    MILLRACE_ALLOW_INSECURE_TARGETS: '1',
  })
}
