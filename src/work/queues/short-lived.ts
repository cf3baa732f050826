/**
 * Marks an object literal that lives from a claim until its acknowledgement. If a collection finds a whole batch of those
 * alive, V8 creates all later objects of that literal in the old generation. There they stay until a full collection, with
 * all that they point to. This literal dies at once, and V8 keeps no such statistics for a copy.
 */
export function shortLived<Fields extends object>(literal: Fields): Fields {
  return { ...literal }
}
