// Only the built package uses this: see scripts/drizzle-modules.mjs.
//
// For each import between two ES modules, Node 22 and 24 parse the package.json above them. Drizzle's has 179 KB, and its
// modules have hundreds of imports, which costs 130 MB and half a second. A hook that knows their format avoids that,
// but Node follows all imports before it runs any code, so Drizzle has to be loaded by a call.
import * as errors from 'drizzle-orm/errors'

interface Resolved {
  url: string
  format?: string
  shortCircuit?: boolean
}

type Next = (name: string, context: { parentURL?: string }) => Resolved

/** Since Node 22.15. */
interface Hooks {
  registerHooks?(hooks: { resolve: typeof resolve }): { deregister(): void }
}

/** Stands in for an entry that isn't loaded yet. */
interface Lazy {
  /** The entry, if this code is in a bundle. */
  fromBundle(): object | undefined
}

/**
 * Loads an entry of Drizzle: if possible, the very modules that the app imports, and otherwise their CommonJS copy.
 *
 * @param found its stand-in on Node, or the entry itself if a bundler has resolved the import
 * @param file our module that exports from the entry, relative to this one
 * @param copy the same as CommonJS. File tracers follow a URL, and bundlers don't put a second Drizzle into the bundle for it.
 */
export function loadDrizzle(found: object | Lazy, file: string, copy: () => URL): object {
  const bundled = 'fromBundle' in found ? found.fromBundle() : found
  if (bundled !== undefined) return bundled
  const modules = process.getBuiltinModule('node:module')
  const load = modules.createRequire(import.meta.url)
  let hooks: { deregister(): void } | undefined
  let loaded: object
  try {
    hooks = (modules as Hooks).registerHooks?.({ resolve })
    loaded = load(file) as object
  } catch {
    // Node can't require modules that an `import()` is still reading, and Jest has no hooks. Any other cause throws again.
    loaded = loadCopy(load, copy())
  } finally {
    hooks?.deregister()
  }
  // tsx turns a `require` into the copy without an error
  if (!process.getBuiltinModule('node:util').types.isModuleNamespaceObject(loaded))
    shareErrors(load('drizzle-orm/errors') as never)
  return loaded
}

function loadCopy(load: NodeJS.Require, copy: URL): object {
  try {
    return load(process.getBuiltinModule('node:url').fileURLToPath(copy)) as object
  } catch (cause) {
    // Drizzle 1 only has ES modules, and Node 20 resolves their imports without Yarn if they are required
    const isUnresolved = (cause as { code?: unknown }).code === 'ERR_MODULE_NOT_FOUND'
    if (!isUnresolved || process.versions.pnp === undefined) throw cause
    const advice = 'use the latest Node 22 or newer, Drizzle 0.45, or `nodeLinker: node-modules`'
    throw new Error(`This Node can't require Drizzle 1 under Yarn's Plug'n'Play: ${advice}`, { cause })
  }
}

/** Drizzle's copies accept each other's objects, but apps tell its errors by `instanceof`. */
function shareErrors(ofCopy: Record<string, ErrorConstructor>): void {
  for (const [name, { prototype }] of Object.entries(errors))
    if (prototype instanceof Error) Object.setPrototypeOf(ofCopy[name]!.prototype, prototype)
}

function resolve(name: string, context: { parentURL?: string }, next: Next): Resolved {
  const { parentURL = '' } = context
  if (!parentURL.includes('/node_modules/drizzle-orm/') || !parentURL.endsWith('.js'))
    return next(name, context)
  if (name.startsWith('.') && name.endsWith('.js'))
    return { url: new URL(name, parentURL).href, format: 'module', shortCircuit: true }
  return next(name, context)
}
