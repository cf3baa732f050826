/**
 * Works on up to `width` items at once, and yields the results in order. After a failure it starts no more, yields the
 * results of those that have started, and then throws.
 */
export async function* mapAhead<Item, Result>(
  items: AsyncIterable<Item>,
  width: number,
  work: (item: Item) => Promise<Result>,
): AsyncGenerator<Result, void, undefined> {
  const running: Promise<Result[]>[] = []
  const failures: unknown[] = []
  function fail(error: unknown): Result[] {
    failures.push(error)
    return []
  }
  try {
    for await (const item of items) {
      if (failures.length > 0) break
      running.push(work(item).then((result) => [result], fail))
      if (running.length === width) yield* await running.shift()!
    }
  } catch (error) {
    fail(error)
  }
  for (const results of running) yield* await results
  if (failures.length > 0) throw failures[0]
}
