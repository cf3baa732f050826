import { createHash, randomBytes } from 'node:crypto'

/** Random choices that a seed repeats. */
export interface Random {
  /** From 0 up to, but not including, 1. */
  next(): number
  /** A whole number from `least` to `most`. */
  whole(least: number, most: number): number
  /** True with this probability. */
  chance(probability: number): boolean
  pick<Item>(items: readonly Item[]): Item
}

/** The same seed makes the same choices on every machine. */
export function createRandom(seed: string): Random {
  let state = startOf(seed)
  const next = (): number => {
    // a linear congruential generator with the constants of MMIX; its upper bits are the good ones
    state = (state * 6_364_136_223_846_793_005n + 1_442_695_040_888_963_407n) & 0xffff_ffff_ffff_ffffn
    return Number(state >> 32n) / 2 ** 32
  }
  const whole = (least: number, most: number): number => least + Math.floor(next() * (most - least + 1))
  return {
    next,
    whole,
    chance: (probability) => next() < probability,
    pick(items) {
      if (items.length === 0) throw new Error('there is nothing to pick from')
      return items[whole(0, items.length - 1)]!
    },
  }
}

/** Seeds that differ in one character start far apart. */
function startOf(seed: string): bigint {
  return createHash('sha256').update(seed).digest().readBigUInt64BE()
}

/** A seed for a run that was given none; short, because people type it again. */
export function anySeed(): string {
  return randomBytes(4).toString('hex')
}

/** The same in every run, so that a failure comes from a change. The hunt sets a new one, to look for new cases. */
export function testSeed(): string {
  return process.env.MILLRACE_TEST_SEED ?? '6d696c6c'
}
