import { readFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { dirname, join } from 'node:path'
import type { Finding } from '../../base/api/diagnosis.ts'

/**
 * Notes a Drizzle with CVE-2026-39356. It is only a note, because Millrace's own queries aren't affected.
 *
 * @param importer the file whose `drizzle-orm` is checked
 */
export function oldDrizzle(importer: string = import.meta.url): Finding[] {
  const version = installedVersion(importer)
  if (version === null || !isVulnerable(version)) return []
  const text = `drizzle-orm ${version} doesn't escape SQL identifiers properly (CVE-2026-39356). Millrace only passes its own identifiers, but your queries may not: update to 0.45.2 or later`
  return [{ level: 'note', topic: 'drizzle', text }]
}

/** The commands contain their own Drizzle, so an import wouldn't give the app's version. Null: none was found. */
function installedVersion(importer: string): string | null {
  try {
    // Drizzle doesn't export its package.json, which is beside its entry
    const folder = dirname(createRequire(importer).resolve('drizzle-orm'))
    const { version } = JSON.parse(readFileSync(join(folder, 'package.json'), 'utf8')) as {
      version?: unknown
    }
    return typeof version === 'string' ? version : null
  } catch {
    return null
  }
}

function isVulnerable(version: string): boolean {
  const [major, minor = 0, patch = 0] = version.split('.').map((part) => Number.parseInt(part, 10))
  return major === 0 && (minor < 45 || (minor === 45 && patch < 2))
}
