// Generated wrappers, crossed with correct and careless handlers. The oracle is the same wrapper and handler, with the library
// alone and without their mistakes.
import { expect, it, onTestFinished } from 'vitest'
import { endsWithin, within } from '../../../src/base/ports/deadline.ts'
import { systemClock } from '../../../src/base/ports/system-ports.ts'
import { isPrisma8 } from '../../../src/postgres/db/adapters/clients.ts'
import { uniqueName, useLendingShop } from '../../work/steps/support/app-hosts.ts'
import { extent } from '../../support/extent.ts'
import { createRandom, testSeed } from '../../support/random.ts'
import { kinds } from './support/borrowers.ts'
import { ownTransaction } from './support/correct-programs.ts'
import { useLines } from './support/invariants.ts'
import { linesIn } from './support/lines.ts'
import { orms, type Orm } from './support/orms.ts'
import { hasPackage, withVersion } from './support/other-packages.ts'
import { handlers } from './support/wrapped-handlers.ts'
import {
  createMoment,
  createWrapper,
  frames,
  habits,
  loans,
  shapes,
  type Scene,
  type Wrapper,
} from './support/wrappers.ts'

const shop = useLendingShop()
const { openTransactions, takeStrays } = useLines(shop)

interface Cell extends Wrapper {
  handler: string
  kind: string
}

const ignore = () => {}

/** Whether the parts fit together, and the manual allows them. */
function isPossible(client: string, { loan, frame, habit, handler }: Cell): boolean {
  const { hasDeadline, outlastsHandler, needsSuccess, needsContext } = habits[habit]!
  const { isStuck, fails, needsSavepoints } = handlers[handler]!
  const isStandIn = loan.includes('`query`') || /^(pg|postgres.js|a `query`|Sequelize)/.test(client)
  const hasOnlyQuery =
    loan === 'only `query`' || (loan.includes('`query`') && /^(a `query`|Sequelize|TypeORM)/.test(client))
  return !(
    (isStuck && (!hasDeadline || hasOnlyQuery)) ||
    (fails && needsSuccess) ||
    (needsSavepoints && loan.includes('`query`')) ||
    (needsContext && isStandIn && frame === 'runs in another context') ||
    (outlastsHandler && /^(Kysely|Knex|MikroORM)/.test(client))
  )
}

/** Each habit with each handler: all of them for a wrapper that lends its transaction, and a third for the others. The rest is drawn. */
function cellsOf(client: string): Cell[] {
  const random = createRandom(`${testSeed()} ${client}`)
  const draw = (parts: object): string => random.pick(Object.keys(parts))
  function drawCell(parts: Pick<Cell, 'loan' | 'habit' | 'handler'>): Cell | undefined {
    const cell = { shape: draw(shapes), ...parts, kind: draw(kinds) }
    const possible = Object.keys(frames).filter((frame) =>
      isPossible(withVersion(client), { ...cell, frame }),
    )
    if (possible.length === 0) return undefined
    const isTaken = parts.loan === 'its transaction' || isKnown(parts) || random.chance(1 / 3)
    return isTaken ? { ...cell, frame: random.pick(possible) } : undefined
  }
  return Object.keys(loans).flatMap((loan) =>
    Object.keys(habits).flatMap((habit) =>
      Object.keys(handlers).flatMap((handler) => drawCell({ loan, habit, handler }) ?? []),
    ),
  )
}

/** The cells that are easy to get wrong, so no sample leaves them out. */
const known: Pick<Cell, 'habit' | 'handler'>[] = [
  { habit: 'has a deadline', handler: 'is stuck in a savepoint' },
  { habit: 'has a deadline', handler: 'is stuck, and goes on writing' },
  { habit: 'calls a hook after the end, which uses `tx`', handler: 'writes' },
  { habit: 'calls a hook after the end, which uses `tx`', handler: 'fails' },
  { habit: 'calls a hook before the commit', handler: 'writes' },
  { habit: 'calls a bound hook before the commit', handler: 'writes' },
  { habit: 'awaits what the handler has started', handler: 'writes' },
  { habit: 'awaits that after a failure too', handler: 'fails' },
  { habit: 'calls a bound hook in a savepoint that fails', handler: 'writes' },
  { habit: 'tries again', handler: 'writes' },
  { habit: 'does nothing else', handler: 'sends a bad statement after it has returned' },
  { habit: 'does nothing else', handler: 'begins a savepoint after it has returned' },
]

function isKnown({ habit, handler }: Pick<Cell, 'habit' | 'handler'>): boolean {
  return known.some((one) => one.habit === habit && one.handler === handler)
}

/** The known cells, the deadline in each shape, and a sample of the others. */
function fewCellsOf(client: string): Cell[] {
  const random = createRandom(`${testSeed()} few of ${client}`)
  const cells = cellsOf(client)
  const isUsual = ({ loan }: Cell) =>
    loan === 'its transaction' || (loan === 'only `query`' && client === 'pg')
  const stuck = cells.find(({ handler }) => handler === 'is stuck')!
  return [
    ...cells.filter(
      (cell) => (isUsual(cell) && isKnown(cell)) || random.chance(hasPackage('drizzle-orm') ? 0.15 : 0.02),
    ),
    ...(/Drizzle on pg|TypeORM/.test(client)
      ? Object.keys(shapes).map((shape) => ({ ...stuck, shape }))
      : []),
  ]
}

/** Prepares one run of a cell. */
function prepare(orm: Orm, cell: Cell, isLent: boolean) {
  const name = uniqueName()
  const scene: Scene = {
    source: orm.source,
    // the `create` of Prisma 8 begins a savepoint, which a bound hook must not
    linesOf: (tx) => linesIn(isPrisma8(tx) ? { savepoint: orm.savepoint } : orm, name, tx),
    isLent,
    hooks: [],
    unrefused: [],
    stuck: createMoment(),
    returned: createMoment(),
    ended: createMoment(),
  }
  const handler = handlers[cell.handler]!
  const careless = isLent ? handler.careless : undefined
  const branches: Promise<unknown>[] = []
  return {
    name,
    db: createWrapper(cell, scene, careless !== undefined),
    async handle(tx) {
      const lines = linesIn(cell.loan.includes('`query`') ? { savepoint: orm.savepoint } : orm, name, tx)
      await lines.write(1)
      habits[cell.habit]!.prepare?.(lines, scene)
      if (careless) branches.push(careless(lines, scene).catch(ignore))
      await handler.handle(lines, scene)
    },
    /** The app's next transaction gets the same connection. */
    async outcome() {
      await endsWithin(systemClock, 1_000, Promise.all(branches))
      const next = ownTransaction(orm.source, (tx) => linesIn(orm, `${name} next`, tx).write(1))
      const nextError = await within(systemClock, { ms: 30_000, what: 'the next' }, next).then(ignore, String)
      const found = await shop.query('select n from public.lines where cell = $1 order by n', [name])
      const strays = [...(await takeStrays(name)), ...(await takeStrays(`${name} next`))]
      return { rows: found.map(({ n }) => n), strays, nextError, unrefused: scene.unrefused }
    },
  }
}

async function runAlone(orm: Orm, cell: Cell) {
  // TypeORM alone takes the wrapper's rollback for that of the open savepoint
  const handler = cell.handler.replace('is stuck in a savepoint', 'is stuck')
  const { db, handle, outcome } = prepare(orm, { ...cell, handler }, false)
  const error = await ownTransaction(db, handle).then(
    () => null,
    ({ message }) => expect.stringContaining(message),
  )
  return { error, ...(await outcome()) }
}

async function runLent(opened: Orm[], cells: Cell[]) {
  const app = shop.create()
  const runs = cells.map((cell, at) => prepare(opened[at]!, cell, true))
  const options = { maxAttempts: 1, backoff: { baseMs: 3_600_000 }, timeoutMs: 40_000 }
  const plays = runs.map(({ name, db, handle }, at) =>
    kinds[cells[at]!.kind](app, name, { source: db }, options, handle),
  )
  await app.start()
  const errors = await Promise.all(plays.map((play) => play().catch(String)))
  // it waits for the hooks after a commit
  await app.close()
  expect.soft(await openTransactions()).toEqual([])
  return Promise.all(runs.map(async ({ outcome }, at) => ({ error: errors[at], ...(await outcome()) })))
}

async function expectRight(opened: Orm[], cells: Cell[]): Promise<void> {
  const alone = await Promise.all(cells.map((cell, at) => runAlone(opened[at]!, cell)))
  for (const [at, outcome] of (await runLent(opened, cells)).entries()) {
    const [cell, right] = [cells[at]!, alone[at]!]
    const isSpoilt = handlers[cell.handler]!.maySpoil && outcome.error !== null
    const extra = outcome.error === null && outcome.rows.includes(90) ? [90, 91] : []
    expect.soft(outcome, JSON.stringify(cell)).toEqual({
      ...(isSpoilt
        ? { error: expect.any(String), rows: [] }
        : { error: right.error, rows: [...right.rows, ...extra] }),
      strays: [],
      unrefused: [],
    })
  }
}

const all = Object.keys(orms)
/** A project with other versions runs all. */
const clients = hasPackage('drizzle-orm') ? all : extent(['pg', 'Drizzle on pg'], all)

it.each(clients)(
  'C1 R2: a wrapper of %s gives the same rows and errors, whatever its handler does',
  { timeout: 900_000 },
  async (client) => {
    const cells = extent(fewCellsOf, cellsOf)(client)
    // each client of Prisma compiles its own engine
    const atOnce = client === 'Prisma' ? 8 : 40
    const opened = cells.slice(0, atOnce).map(() => orms[client]!(shop.url()))
    onTestFinished(
      async () => void (await endsWithin(systemClock, 5_000, Promise.all(opened.map((orm) => orm.close())))),
    )
    await Promise.all(opened.map((orm) => orm.transaction(async () => {})))
    for (let at = 0; at < cells.length; at += atOnce) await expectRight(opened, cells.slice(at, at + atOnce))
  },
)

/** postgres.js is left out, as steps.md says: we can't tell this from a lost connection, after which a ROLLBACK would end the process. */
it.each(clients.filter((client) => !client.includes('postgres.js')))(
  'C1 R2: a wrapper of %s that gives up without ending its transaction leaves none open',
  async (client) => {
    const orm = orms[client]!(shop.url())
    onTestFinished(async () => void (await endsWithin(systemClock, 5_000, orm.close())))
    for (const kind of Object.values(kinds)) {
      const [app, name, stuck] = [shop.create(), uniqueName(), createMoment()]
      let transacting: Promise<unknown>
      const deadline = () => stuck.reached.then(() => Promise.reject(new Error('the deadline has passed')))
      const db = {
        transaction: (work) => Promise.race([(transacting = ownTransaction(orm.source, work)), deadline()]),
      }
      const options = { maxAttempts: 1, backoff: { baseMs: 3_600_000 }, timeoutMs: 40_000 }
      const play = kind(app, name, { source: db }, options, async (tx) => {
        await linesIn(orm, name, tx).write(1)
        stuck.reach()
        await new Promise(ignore)
      })
      await app.start()
      expect(await play()).toContain('the deadline has passed')
      await expect(within(systemClock, { ms: 30_000, what: 'its end' }, transacting)).rejects.toThrow(
        'has ended',
      )
      await app.close()
      expect(await openTransactions()).toEqual([])
      await ownTransaction(orm.source, (tx) => linesIn(orm, `${name} next`, tx).write(1))
      expect(await shop.query('select from public.lines where cell = $1', [name])).toEqual([])
    }
  },
)
