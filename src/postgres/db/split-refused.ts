import { isRefusal } from '../../base/errors/is-refusal.ts'

/** Stands in for the error of an item that could only be saved without its texts. */
export const refusedText = 'the database has refused the text of this error'

/**
 * Runs one statement for all items. If Postgres refuses it, this does the same for each half, in order, so that no item
 * fails because of another (D6). Never rejects.
 *
 * @param onFailure gets an item that was refused alone, or all items of a statement that has failed for another reason
 */
export async function splitRefused<Item>(
  items: Item[],
  run: (items: Item[]) => Promise<void>,
  onFailure: (items: Item[], error: unknown) => unknown,
  isOnesFault: (error: unknown) => boolean = isRefusal,
): Promise<void> {
  const parts = [items]
  for (let part = parts.shift(); part !== undefined; part = parts.shift()) {
    try {
      await run(part)
    } catch (error) {
      const half = Math.floor(part.length / 2)
      if (!isOnesFault(error)) return void (await onFailure([...part, ...parts.flat()], error))
      if (half === 0) await onFailure(part, error)
      else parts.unshift(part.slice(0, half), part.slice(half))
    }
  }
}
