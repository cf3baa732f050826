// Only the built package uses this, as CommonJS: see scripts/drizzle-modules.mjs.
//
// Drizzle imports each driver as an optional peer. A strict package manager, such as Yarn with Plug'n'Play, only lets it
// find those that the app itself depends on, although Millrace brings them.
const ourDrivers = new Set(['pg', '@neondatabase/serverless'])

/** Loads an entry of Drizzle. If it can't find a driver that Millrace depends on, it gets ours. */
export function lendingDrivers(load: () => object): object {
  try {
    return load()
  } catch (error) {
    if (!isMissing(error)) throw error
    return withOurDrivers(load)
  }
}

/** Loading is synchronous, so only Drizzle and the drivers see the replaced `require`. */
function withOurDrivers(load: () => object): object {
  const { Module, createRequire } = process.getBuiltinModule('node:module')
  const { resolve } = createRequire(__filename)
  const usual = Module.prototype.require
  Module.prototype.require = function (name: string): unknown {
    return usual.call(this, ourDrivers.has(name) ? resolve(name) : name)
  }
  try {
    return load()
  } finally {
    Module.prototype.require = usual
  }
}

function isMissing(error: unknown): boolean {
  return (error as { code?: unknown }).code === 'MODULE_NOT_FOUND'
}
