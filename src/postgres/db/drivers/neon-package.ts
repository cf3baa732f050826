// On Node, the built package loads this file with the first call: see scripts/drizzle-modules.mjs.
import { neon, neonConfig, types } from '@neondatabase/serverless'
import { drizzle } from 'drizzle-orm/neon-http'
import type { NeonPackage } from './neon-http-db.ts'

/** Neon's driver for HTTP, and Drizzle's for it. */
export function loadNeon(): NeonPackage {
  return { neon, neonConfig, types, drizzle }
}
