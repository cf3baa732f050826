import { existsSync } from 'node:fs'
import { createRequire } from 'node:module'

/** Set by other-project.ts. */
const folder = process.env.TEST_ORM_PACKAGES

/** Whether this run has a package that the checkout lacks. */
export function hasPackage(name: string): boolean {
  return folder !== undefined && existsSync(`${folder}/node_modules/${name}`)
}

export const load = createRequire(`${folder ?? process.cwd()}/`)

/** A client of Prisma 8. */
export function openPrisma8(url: string, max: number) {
  const { defineContract, postgres18, postgresDriver } = load('@prisma/orm-postgres/contract-builder')
  const contract = defineContract({ requiredCapabilities: [...postgres18, ...postgresDriver] }, () => ({
    models: {},
  }))
  return load('@prisma/orm-postgres/runtime').default({ contract, url, poolOptions: { max } })
}

/** A driver of Drizzle 1, as an ES module like the rest of Drizzle. */
export function importDriver(path: string) {
  return import(`${folder}/node_modules/drizzle-orm/${path}/index.js`)
}
