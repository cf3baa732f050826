import type { Random } from '../../../support/random.ts'
import { onWrite, ownedRows, unusedTables } from './owned-rows.ts'
import type { Scene } from './scene.ts'

/** Something that goes wrong for the troubled customer alone. */
export interface Trouble {
  name: string
  begin(scene: Scene, random: Random): Promise<Ongoing>
}

/** A trouble that has begun. */
export interface Ongoing {
  /** Called shortly after each round of events, while they are being worked on. */
  inRound?(round: number): unknown
  end?(): Promise<unknown>
}

const maxEventBytes = 4 * 1024 * 1024
const maxPageBytes = 16 * 1024

/** An open transaction that takes more rows in each round, so that it also gets those of work that is under way. */
function held(name: string, table: string, statement: (rows: string) => string): Trouble {
  const rows = `select ctid from millrace.${table} r where ${ownedRows.get(table)} for update skip locked`
  return {
    name,
    async begin({ database }) {
      const transaction = await database.begin()
      const take = (): Promise<unknown> => transaction.sql(statement(rows))
      await take()
      return { inRound: take, end: transaction.rollBack }
    },
  }
}

const locked = (table: string): Trouble => held(`locked rows in ${table}`, table, (rows) => rows)

const deleted = (table: string): Trouble =>
  held(
    `an open delete in ${table}`,
    table,
    (rows) => `delete from millrace.${table} where ctid = any (array(${rows}))`,
  )

/** Runs a statement that can create things in the schema `trouble`, and drops those at the end. */
export async function alterSchema(
  { platform }: Scene,
  statement: string,
): Promise<Required<Pick<Ongoing, 'end'>>> {
  await platform.sql(`create schema trouble; ${statement}`)
  return { end: () => platform.sql('drop schema trouble cascade; drop index if exists millrace.trouble') }
}

const refused = (table: string): Trouble => ({
  name: `a trigger that refuses rows in ${table}`,
  begin: (scene) => alterSchema(scene, onWrite(table, `raise 'refused by ${table}'`)),
})

/** Postgres can't compress it. */
function noise(random: Random, length: number): string {
  return Array.from({ length }, () => String.fromCodePoint(random.whole(65, 90))).join('')
}

const halfEmoji: Trouble = {
  name: 'an index on the data of messages, and half an emoji',
  async begin(scene) {
    const { end } = await alterSchema(scene, `create index trouble on millrace.messages ((data ->> 'x'))`)
    return { inRound: (round) => round === 1 && scene.publish('troubled', '\ud83d'), end }
  },
}

const unindexablePage: Trouble = {
  name: 'an index on the responses of attempts, and a large page',
  begin(scene, random) {
    scene.errorPage = noise(random, 9_000)
    return alterSchema(scene, 'create index trouble on millrace.attempts (webhook_id, answer)')
  },
}

const largestPages: Trouble = {
  name: '300 endpoints with the largest responses',
  async begin(scene, random) {
    scene.errorPage = noise(random, maxPageBytes)
    for (let n = 0; n < 300; n++) await scene.addWebhook(`dying-${n}`, { maxAttempts: 1 })
    return {
      inRound(round) {
        if (round === 0) for (let n = 0; n < 25; n++) scene.publish('troubled')
      },
    }
  },
}

const largestEvents: Trouble = {
  name: 'the largest events',
  async begin(scene, random) {
    const x = noise(random, 65_536)
      .repeat(maxEventBytes / 65_536)
      .slice(100)
    return {
      inRound(round) {
        if (round === 1) for (let n = 0; n < 10; n++) scene.publish('troubled', x)
      },
    }
  },
}

const manyEndpoints: Trouble = {
  name: '500 endpoints',
  async begin(scene) {
    for (let n = 0; n < 500; n++) await scene.addWebhook(`${n % 10 === 0 ? 'failing' : 'succeeding'}-${n}`)
    return {}
  },
}

const tables = [...ownedRows.keys()].filter((table) => !unusedTables.includes(table))

/** Those that have held up other customers before. */
export const knownTroubles: readonly Trouble[] = [deleted('deliveries'), halfEmoji, unindexablePage]

/** Each takes many times as long as the others. */
export const largeTroubles: readonly Trouble[] = [largestPages, largestEvents, manyEndpoints]

export const tableTroubles: readonly Trouble[] = [
  ...tables.map(locked),
  // Millrace refuses to delete the offset of a declared consumer
  ...tables.filter((table) => table !== 'offsets').map(deleted),
  ...tables.map(refused),
  halfEmoji,
  unindexablePage,
]
