import { afterAll, afterEach, beforeAll, expect } from 'vitest'
import type { TestDatabase } from '../../../support/database.ts'
import { createMigratedDatabase } from '../../../support/migrated.ts'
import { driveDatabase, type DrivenDatabase } from './driven-database.ts'
import { DrivenPlatform, type PlatformOptions } from './driven-platform.ts'

/**
 * Returns a function that starts a platform on an empty database, and ends the one before. A test fails if one of its
 * invocations exceeds a limit.
 */
export function usePlatform(): (options?: PlatformOptions) => Promise<DrivenPlatform> {
  let created: TestDatabase
  let database: DrivenDatabase
  const started: DrivenPlatform[] = []

  async function end(): Promise<void> {
    const platform = started.pop()
    if (platform === undefined) return
    await platform.close()
    await database.empty()
    expect(platform.excesses).toEqual([])
  }
  beforeAll(async () => {
    created = await createMigratedDatabase()
    database = await driveDatabase(created.url)
  })
  afterEach(end)
  afterAll(async () => {
    await database.close()
    await created.drop()
  })
  return async (options = {}) => {
    await end()
    started.push(new DrivenPlatform(database, options))
    return started[0]!
  }
}

/** Events or messages with the data 0, 1, 2 … */
export function numbered<More extends object>(
  count: number,
  more?: (n: number) => More,
): ({ data: number } & More)[] {
  return Array.from({ length: count }, (_, data) => ({ data, ...(more?.(data) as More) }))
}

export function dataOf(items: readonly { data: number }[]): number[] {
  return items.map(({ data }) => data)
}

/** Each of the numbers below `count` has arrived exactly once, and no request was cut off. */
export function expectEachOnce(
  arrivals: readonly { data: number; cutAt: number | null }[],
  count: number,
): void {
  expect(dataOf(arrivals).toSorted((a, b) => a - b)).toEqual(dataOf(numbered(count)))
  expect(arrivals.filter(({ cutAt }) => cutAt !== null)).toEqual([])
}
