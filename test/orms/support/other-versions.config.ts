import { join } from 'node:path'
import { defineConfig, mergeConfig, type Plugin } from 'vitest/config'
import { isLong } from '../../support/long-tests.ts'
import base, { otherDrivers } from '../../../vitest.config.ts'

/** Takes the clients from the folder that other-project.ts has filled. */
const otherVersions: Plugin = {
  name: 'other-versions',
  enforce: 'pre',
  resolveId(id) {
    if (!/^(drizzle-orm|kysely|knex|pg|postgres)(\/|$)/.test(id)) return null
    return this.resolve(id, join(process.env.TEST_ORM_PACKAGES!, 'main.ts'))
  },
}

export default defineConfig(async (env) => {
  const config = mergeConfig(await base(env), {
    plugins: [otherVersions],
    test: {
      // added to those of `npm test`; the slow suite has the others, with the checkout's Drizzle
      provide: { drivers: isLong ? otherDrivers : ['neon-http', 'neon-ws', 'postgres-js'] },
      // cached modules would import the packages of another folder
      experimental: { fsModuleCache: false },
    },
  })
  // the caller names the files, and some are slow ones
  config.test.exclude = []
  return config
})
