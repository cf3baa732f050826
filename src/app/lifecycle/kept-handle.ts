import type { Millrace } from '../../millrace.ts'

/** Keeps a handle for each store, because making one takes as much CPU time as the rest of a send or a publish. */
export function keptHandle<Handle>(make: (store: Millrace) => Handle): (store: Millrace) => Handle {
  const handles = new WeakMap<Millrace, Handle>()
  return (store) => {
    if (!handles.has(store)) handles.set(store, make(store))
    return handles.get(store)!
  }
}
