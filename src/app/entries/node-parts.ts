import { openNeonHttp } from '../../postgres/db/drivers/neon-http-db.ts'
import { loadNeon } from '../../postgres/db/drivers/neon-package.ts'
import type { AppHttp, Parts } from '../lifecycle/parts.ts'

let http: AppHttp | undefined

/** Loads each part with its first use. */
export const nodeParts: Parts = {
  loadHttp: async () => (http ??= (await import('../lifecycle/app-http.ts')).appHttp),
  openNeon: (options) => openNeonHttp(loadNeon(), options),
  openNeonSocket: async (options) =>
    (await import('../../postgres/db/drivers/neon-ws.ts')).createNeonWsDb(options),
}
