// The direction of calls between SQL functions, as lint-rules.mjs has it for imports.

/** The folders of drizzle/functions, from the bottom up. No function may call one of a later folder. */
const layers = ['base', 'events', 'webhooks', 'queues', 'runs', 'jobs', 'readers', 'tenants']

/**
 * The calls that go up all the same, because a run is a message. This list may only get shorter.
 *
 * @type {Record<string, string[]>}
 */
const upwardCalls = {
  ack_messages: ['ack_runs'],
  bury_messages: ['bury_runs'],
  cancel_messages: ['cancel_runs'],
  cancel_replaced: ['cancel_runs'],
  claim_messages: ['drop_late'],
  redrive_dead_letters: ['failed_callers', 'lock_callers', 'reopen_runs', 'resume_callers'],
  release_due: ['note_crashes'],
  replace_messages: ['remove_runs'],
  sweep_queue: ['counted_runs', 'expired_runs', 'remove_runs'],
}

/**
 * @param {Map<string, { path: string, calls: string[] }>} functions see `readFunctions`
 * @param {Record<string, string[]>} exceptions
 * @returns {string[]}
 */
export function layerProblems(functions, exceptions = upwardCalls) {
  /** @param {string} name */
  const heightOf = (name) => layers.indexOf(functions.get(name).path.split('/')[1])
  /** @param {string} name */
  const upwardOf = (name) =>
    functions.get(name)?.calls.filter((other) => heightOf(other) > heightOf(name)) ?? []
  return [
    ...[...functions].flatMap(([name, { path }]) =>
      heightOf(name) < 0
        ? `Move drizzle/${path} into one of these folders: ${layers.join(', ')}`
        : upwardOf(name)
            .filter((other) => !exceptions[name]?.includes(other))
            .map(
              (other) =>
                `drizzle/${path} may not call ${functions.get(other).path}, which is in a higher layer`,
            ),
    ),
    ...Object.entries(exceptions).flatMap(([name, others]) =>
      others
        .filter((other) => !upwardOf(name).includes(other))
        .map(
          (other) =>
            `${name} no longer calls up to ${other}: remove that exception from scripts/sql-layers.mjs`,
        ),
    ),
  ]
}
