// How a project talks to its database.
import { hasCode } from './edits/source-code.ts'
import type { Project } from './project.ts'

/** An ORM or a driver. */
export interface Client {
  name: string
  /** The lines that publish an event together with its writes. */
  sample: string[]
}

/** Without its options and its closing bracket. */
export const publishCall: string =
  "events.publish({ type: 'order.placed', tenant: 'acme', key: '1', data: { id: 1 } }"

const neon = '@neondatabase/serverless'
/** A batch can't look at a result, so beside an update it would publish even if no row has changed. */
const overHttp = [
  'await db.batch([',
  '  db.insert(orders).values(order),',
  `  ${publishCall}, { tx: db }),`,
  '])',
  '// Not in a batch if the write may change no row, as with an update. Publish only if it did:',
  'await app.store.transaction(async (tx) => {',
  "  const isOpen = and(eq(orders.id, order.id), eq(orders.status, 'open'))",
  "  const [paid] = await tx.update(orders).set({ status: 'paid' }).where(isOpen).returning()",
  "  if (paid) await events.publish({ type: 'order.paid', tenant: 'acme', key: '1', data: paid }, { tx })",
  '})',
]
const onClient = [
  "await client.query('begin')",
  `await ${publishCall}, { tx: client })`,
  "await client.query('commit')",
]

function inside(transaction: string, tx = 'tx'): string[] {
  return [`await ${transaction}(async (tx) => {`, `  await ${publishCall}, { ${tx} })`, '})']
}

const orms: Record<string, Client> = {
  '@prisma/orm-postgres': { name: 'Prisma', sample: inside('db.transaction') },
  '@prisma/client': { name: 'Prisma', sample: inside('prisma.$transaction') },
  prisma: { name: 'Prisma', sample: inside('prisma.$transaction') },
  typeorm: { name: 'TypeORM', sample: inside('dataSource.transaction') },
  kysely: { name: 'Kysely', sample: inside('db.transaction().execute') },
  knex: { name: 'Knex', sample: inside('knex.transaction') },
  sequelize: {
    name: 'Sequelize',
    sample: [
      "// copy asTx from the manual's docs/reference/transactions.md",
      ...inside('sequelize.transaction', 'tx: asTx(tx)'),
    ],
  },
}

/** Drizzle may only be there for Millrace, and the drivers for an ORM, so they come last. */
export function findClient(project: Project): Client | undefined {
  const { has, sources, draft } = project
  const orm = Object.keys(orms).find(has)
  if (orm !== undefined) return orms[orm]
  const importing = (name: string): string[] =>
    sources.filter((path) => [`'${name}'`, `"${name}"`].some((text) => draft.read(path).includes(text)))
  const uses = (name: string): boolean => importing(name).length > 0
  const drivers = ['postgres', 'pg', neon].filter(has)
  const imported = drivers.find(uses)
  const usesDrizzle = sources.some((path) => draft.read(path).includes('drizzle-orm'))
  if (usesDrizzle || (has('drizzle-orm') && imported === undefined)) {
    // over HTTP, `transaction` compiles, but always throws
    const isHttp =
      uses('drizzle-orm/neon-http') ||
      (drivers[0] === neon &&
        !['neon-serverless', 'node-postgres', 'postgres-js'].some((one) => uses(`drizzle-orm/${one}`)))
    return { name: 'Drizzle', sample: isHttp ? overHttp : inside('db.transaction') }
  }
  const driver = imported ?? drivers[0]
  if (driver === 'postgres') return { name: 'postgres.js', sample: inside('sql.begin') }
  if (driver !== neon) return driver === undefined ? undefined : { name: 'pg', sample: onClient }
  const hasSocket = importing(neon).some((path) => hasCode(draft, path, /\b(Pool|Client)\b/))
  return { name: 'Neon', sample: hasSocket ? onClient : inside('app.store.transaction') }
}

/** Whether a package or a local setting shows that the database is on Neon. */
export function usesNeon({ draft, manifest }: Project): boolean {
  const packages = Object.keys({ ...manifest.devDependencies, ...manifest.dependencies })
  const settings = ['.env', '.env.local', '.env.production', '.env.example', '.dev.vars']
  return (
    packages.some((name) => /^@neondatabase\/|[/-]neon$|^@netlify\/database$/.test(name)) ||
    settings.some((file) => draft.read(file).includes('.neon.tech'))
  )
}
