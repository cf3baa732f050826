import { allWork, type Dispatcher } from '../../runtime/host/dispatcher.ts'
import { createRemote } from '../../runtime/host/remote.ts'
import type { KeptDeployment } from './keep-deployment.ts'
import type { Opened } from './platform.ts'

/**
 * The dispatcher of an app that neither is started nor runs drains. Those store the declarations themselves. This one does
 * it after a write, if that wasn't possible before it: see first-call.ts.
 */
export function createDeclaringRemote(opened: Opened, deployment: KeptDeployment): Dispatcher {
  const remote = createRemote(opened)
  let storing: Promise<void> | undefined
  async function store(): Promise<void> {
    try {
      if (await (await deployment.get()).sync(opened.db)) remote.wake(allWork)
    } catch (error) {
      opened.ports.log.error({ err: error }, 'Could not store the declarations of the app')
    }
  }
  return {
    ...remote,
    isNeeded: () => remote.isNeeded() || !deployment.isSynced,
    wake(work) {
      if (!deployment.isSynced) storing ??= store().finally(() => (storing = undefined))
      remote.wake(work)
    },
    async stop() {
      await storing
      await remote.stop()
    },
  }
}
