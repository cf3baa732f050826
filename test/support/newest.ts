// The versions that tests install: the pinned ones, or with `npm run test:newest` the newest.
import { execFileSync } from 'node:child_process'

export const isNewest = process.env.MILLRACE_TEST_NEWEST === '1'

/** Lines that tests keep on purpose, although a later one exists. */
const keptLines = new Set([
  // the manual lists these clients, and not MikroORM 7, which has no Knex
  '@mikro-orm/postgresql@6',
  '@prisma/adapter-pg@6',
  '@prisma/adapter-pg@7',
  '@prisma/client@6',
  '@prisma/client@7',
  'prisma@6',
  'prisma@7',
  'drizzle-orm@0',
  'postgres@3',
  'typeorm@0',
  // Netlify's adapter takes no other
  '@sveltejs/kit@2',
  // Next.js, NestJS and Vercel call the compiler's API, which version 7 lacks
  'typescript@5',
  'typescript@6',
])

/** What to give npm for a package. An alias, a path or a range with `~` stays as it is. */
function versionOf(name: string, pinned: string): string {
  const version = /^\^?(\d.*)/.exec(pinned)?.[1]
  if (!isNewest || version === undefined) return pinned
  const major = Number.parseInt(version)
  if (keptLines.has(`${name}@${major}`)) return `^${version}`
  const latest = view(name, 'version').trim()
  // a release candidate is ahead of `latest`
  const newest = Number.parseInt(latest) >= major ? latest : lastCandidate(name, version)
  if (newest !== version) process.stderr.write(`${name} ${newest} instead of ${version}\n`)
  return newest
}

/** A range won't do: it ranks the build of a branch, such as `rc.5-ab785fc`, above `rc.6`. */
function lastCandidate(name: string, version: string): string {
  const stem = version.slice(0, version.lastIndexOf('.') + 1)
  const all = (JSON.parse(view(name, 'versions', '--json')) as string[]).flat()
  const numbers = all.filter((one) => one.startsWith(stem)).map((one) => Number(one.slice(stem.length)))
  return `${stem}${Math.max(...numbers.filter(Number.isInteger))}`
}

function view(...args: string[]): string {
  return execFileSync('npm', ['view', ...args], { encoding: 'utf8' })
}

/** The same for `name@version`. */
export function packageOf(pinned: string): string {
  const at = pinned.lastIndexOf('@')
  return `${pinned.slice(0, at)}@${versionOf(pinned.slice(0, at), pinned.slice(at + 1))}`
}

/** The same for a list of dependencies. */
export function versionsOf(pinned: Record<string, string>): Record<string, string> {
  return Object.fromEntries(Object.entries(pinned).map(([name, version]) => [name, versionOf(name, version)]))
}
