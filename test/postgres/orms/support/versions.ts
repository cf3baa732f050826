import { readFileSync } from 'node:fs'

/** The clients that the manual lists, by their packages. */
export const clientNames: Record<string, string> = {
  'drizzle-orm': 'Drizzle',
  '@prisma/client': 'Prisma',
  '@prisma/orm-postgres': 'Prisma',
  kysely: 'Kysely',
  knex: 'Knex',
  typeorm: 'TypeORM',
  pg: 'pg',
  postgres: 'postgres.js',
  sequelize: 'Sequelize',
  '@mikro-orm/postgresql': 'MikroORM',
}

/** Versions by package. */
export type Versions = Record<string, string>

function installed(name: string): [string, string] {
  const manifest = new URL(`../../../../node_modules/${name}/package.json`, import.meta.url)
  return [name, JSON.parse(readFileSync(manifest, 'utf8')).version]
}

/** For `npm test`. */
export const checkoutVersions: Versions = Object.fromEntries(
  ['drizzle-orm', 'kysely', 'knex', 'pg', 'postgres'].map(installed),
)

/** For versions.release.test.ts. */
export const slowVersions = [
  { '@prisma/client': '6.19.3', 'drizzle-orm': '0.45.2', postgres: '3.4.11', typeorm: '0.3.31' },
  { '@prisma/client': '7.10.1', 'drizzle-orm': '1.0.0-rc.6', postgres: '4.3.0', typeorm: '1.1.4' },
]

/** For clients.platform.test.ts. */
export const platformVersions: Versions = {
  '@prisma/orm-postgres': '8.0.1',
  'drizzle-orm': '1.0.0-rc.6',
  kysely: '0.29.10',
  knex: '3.3.0',
  pg: '8.23.1',
  sequelize: '6.37.8',
  '@mikro-orm/postgresql': '6.6.17',
}
