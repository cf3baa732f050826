/** With WRAP_FETCH, puts a wrapper around the `fetch` of Next.js that has none of its properties, as a logger would. */
export function wrapFetch() {
  const inner = globalThis.fetch
  // oxlint-disable-next-line no-underscore-dangle -- the name is Next.js's
  if (!process.env.WRAP_FETCH || !inner.__nextPatched) return
  globalThis.fetch = (input, init) => inner(input, init)
}
