import type { Declared, Register } from '../lifecycle/declared.ts'

/**
 * A route may import only some of the app's files, so a copy with fewer declarations than the one before gets the missing
 * ones from there. With as many or more, it counts as complete, and a renamed job ends.
 *
 * @returns the names of the jobs that it has got
 */
export function completeCopy(copy: Declared, before: Declared): string[] {
  addMissing(copy.streams, before.streams, ({ name }) => name)
  addMissing(copy.sources, before.sources, ({ definition }) => definition.name)
  return addMissing(copy.jobs, before.jobs, ({ declaration }) => declaration.name)
}

/** The names of the jobs that end with this copy. */
export function endedJobs(copy: Declared, before: Declared): string[] {
  const names = before.jobs.all().map(({ declaration }) => declaration.name)
  return names.filter((name) => copy.jobs.get(name) === undefined)
}

function addMissing<Item>(
  to: Register<Item>,
  from: Register<Item>,
  nameOf: (item: Item) => string,
): string[] {
  if (to.all().length >= from.all().length) return []
  const missing = from.all().filter((item) => to.get(nameOf(item)) === undefined)
  for (const item of missing) to.add(nameOf(item), item)
  return missing.map(nameOf)
}
