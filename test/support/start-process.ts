import { runProcess, type ProcessOptions } from '../../src/runtime/node/run-process.ts'
import { createDeferred } from '../../src/postgres/wakes/deferred.ts'
import { createSystemPorts } from '../../src/base/ports/system-ports.ts'
import { readSettings } from '../../src/admin/settings/settings.ts'
import { withKey } from './encryption.ts'

/**
 * Runs Millrace in this process, by default as `millrace forward` does; resolves once it is ready.
 *
 * @param env the settings
 */
export async function startProcess(
  env: Record<string, string>,
  options: Partial<ProcessOptions> = {},
): Promise<{ port: number; stop(): Promise<void> }> {
  const stopping = new AbortController()
  const { promise: ready, resolve, reject } = createDeferred<number>()
  const ended = runProcess(
    {
      ...{
        name: 'test',
        settings: readSettings({ ...withKey, ...env }),
        ports: createSystemPorts(),
        deliver: true,
      },
      onReady: ({ port }) => resolve(port ?? 0),
      ...options,
    },
    stopping.signal,
  )
  ended.catch(reject)
  return {
    port: await ready,
    stop() {
      stopping.abort('test')
      return ended
    },
  }
}
