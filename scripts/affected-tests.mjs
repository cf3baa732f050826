// Says which tests a change needs. `vitest --changed` can't: it sees neither SQL nor spawned programs, and nearly every
// test imports the whole app.

/**
 * The start of a path, and the tests in `test/` that are about it. The first match counts. What isn't listed, such as
 * `src/base/ports`, is used by nearly everything.
 *
 * @type {Record<string, string[]>}
 */
export const testsOf = {
  'src/app/adapters/': ['hosts/'],
  'src/app/': ['app/', 'jobs/'],
  'src/cli/init/': ['init/'],
  'src/cli/import/': ['import/', 'cli/'],
  'src/cli/': ['cli/'],
  'src/client/': ['client/', 'http/'],
  'src/runtime/doorbell/': ['doorbell/'],
  'src/runtime/drains/': ['drains/', 'guarantees/'],
  'src/runtime/edge/': ['edge/', 'drains/'],
  'src/runtime/host/': ['hosts/', 'app/'],
  'src/runtime/node/': ['node/', 'app/'],
  'src/server/databases/': ['databases/'],
  'src/server/http/': ['http/', 'scopes/'],
  'src/server/mcp/': ['mcp/'],
  'src/admin/health/': ['health/'],
  'src/admin/keys/': ['http/', 'scopes/'],
  'src/admin/settings/': ['settings/'],
  'src/admin/tenants/': ['tenants/'],
  'src/work/jobs/': ['jobs/', 'app/'],
  'src/work/locks/': ['locks/'],
  'src/work/node-ts-bus/': ['node-ts-bus/'],
  'src/work/queues/': ['queues/', 'app/jobs'],
  'src/work/schedules/': ['schedules/'],
  'src/work/steps/': ['steps/', 'cancel/'],
  'src/webhooks/chat/': ['chat/'],
  'src/webhooks/engine/': ['delivery/', 'own-formats/'],
  'src/webhooks/inbound/': ['inbound/'],
  'src/webhooks/': ['webhooks/', 'authentication/', 'contract/webhooks', 'import/'],
  'src/events/event-types/': ['event-types/'],
  'src/events/streams/': ['streams/', 'contract/'],
  'src/events/table-changes/': ['table-changes/'],
  'src/postgres/db/': ['db/', 'contract/', 'orms/'],
  'src/postgres/embedded/': ['embedded/'],
  'src/postgres/gateway/': ['gateway/'],
  'src/postgres/wakes/': ['wakes/', 'library/', 'contract/wakes'],
  'src/base/api/': ['http/', 'client/'],
  'src/base/errors/': ['errors/'],
  'src/base/json/': ['parsers/', 'event-types/'],
  'console/': ['console/'],
  'docs/': ['docs/'],
  'examples/': ['examples/', 'docs/'],
  'scripts/lint-rules.mjs': ['lint/'],
  'scripts/start/': ['examples/'],
}

/**
 * @param {string} path of a changed file, relative to the project
 * @returns {string[] | undefined} filters for Vitest; undefined: all of `npm test`
 */
export function affectedTests(path) {
  if (path.endsWith('.test.ts')) return [path]
  if (path.endsWith('.md')) return ['test/docs/']
  if (path.startsWith('test/')) {
    const folder = /^test\/(?!support|fixtures|vectors)[^/]+\//.exec(path)
    return folder ? [folder[0]] : undefined
  }
  return Object.entries(testsOf)
    .find(([start]) => path.startsWith(start))?.[1]
    .map((tests) => `test/${tests}`)
}
