import type { Lines } from './lines.ts'
import type { Scene } from './wrappers.ts'

/** A handler for the wrappers of wrappers.ts. It has written one row already. */
export interface Handler {
  handle(lines: Lines, scene: Scene): unknown
  /** A branch that nobody awaits. Its rows are 90 and 91: both may commit with the transaction, or neither. */
  careless?(lines: Lines, scene: Scene): Promise<unknown>
  /** That branch may also fail the transaction. */
  maySpoil?: boolean
  /** It only ends by the wrapper's deadline. */
  isStuck?: boolean
  fails?: boolean
  needsSavepoints?: boolean
}

const fail = () => Promise.reject(new Error('the handler fails'))
const ignore = () => {}
const getStuck = (_: Lines, { stuck }: Scene) => (stuck.reach(), new Promise(ignore))
const writeBoth = ({ run, insert, cell }: Lines) => run(`${insert(90)}, ('${cell}', 91)`)

async function writeAfterEnd({ write }: Lines, { ended, unrefused }: Scene): Promise<void> {
  await ended.reached
  await write(92)
  unrefused.push('the branch')
}

export const handlers: Record<string, Handler> = {
  writes: { handle: ({ write, read }) => write(2).then(read) },
  'has savepoints': {
    handle: ({ savepoint }) =>
      savepoint(({ write }) => write(2).then(fail)).catch(() => savepoint(({ write }) => write(3))),
    needsSavepoints: true,
  },
  fails: { handle: fail, fails: true },
  'writes after it has returned': {
    handle: ignore,
    careless: (lines, { returned }) => returned.reached.then(() => writeBoth(lines)),
  },
  'writes after it has failed': {
    handle: fail,
    fails: true,
    careless: (lines, { returned }) => returned.reached.then(() => writeBoth(lines)),
  },
  'writes after the end': { handle: ignore, careless: writeAfterEnd },
  'sends a bad statement after it has returned': {
    handle: ignore,
    careless: ({ run }, { returned }) => returned.reached.then(() => run('select 1 / 0')),
    maySpoil: true,
  },
  'begins a savepoint after it has returned': {
    handle: ignore,
    careless: ({ savepoint }, { returned, unrefused }) =>
      returned.reached.then(() => savepoint(async () => unrefused.push('the savepoint'))),
    needsSavepoints: true,
  },
  'rolls back to its savepoint after it has returned': {
    handle: ({ run, write }) => run('savepoint early').then(() => write(2)),
    careless: ({ run }, { returned }) => returned.reached.then(() => run('rollback to early')),
  },
  'is stuck': { handle: getStuck, careless: writeAfterEnd, isStuck: true },
  'is stuck in a savepoint': {
    handle: ({ savepoint }, scene) => savepoint((inner) => inner.write(2).then(() => getStuck(inner, scene))),
    careless: writeAfterEnd,
    isStuck: true,
    needsSavepoints: true,
  },
  'is stuck, and goes on writing': {
    handle: getStuck,
    async careless({ write }, { stuck }) {
      await stuck.reached
      for (let n = 92; n < 99; n++) await write(n)
    },
    isStuck: true,
  },
}
