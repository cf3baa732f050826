import { createRequire } from 'node:module'

/**
 * Whether an app that imports this copy of Millrace finds Drizzle. The commands contain their own, so they work
 * without it. Yarn and `npm install --legacy-peer-deps` install no peer dependencies.
 */
export function hasDrizzle(): boolean {
  try {
    createRequire(import.meta.url).resolve('drizzle-orm')
    return true
  } catch {
    return false
  }
}
