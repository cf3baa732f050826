// Chooses the test files that `npm run check:changed` runs after `npm test`.
import { firstSuiteOf, runsOf } from '../../test/suites.mjs'
import { git } from './git.mjs'

/** Delivery, the log that it reads, its tables and wakes, the drains that run it, and what its tests share. */
export const deliveryFolders = [
  'src/webhooks/',
  'src/events/streams/',
  'src/postgres/schema/',
  'src/postgres/wakes/',
  'src/runtime/drains/',
  'drizzle/functions/base/',
  'drizzle/functions/events/',
  'drizzle/functions/webhooks/',
  'test/webhooks/delivery/support/',
]

/**
 * @param {string[]} changed the paths that were added, edited or deleted
 * @param {import('../../test/suites.mjs').Run[]} runs all that `npm run test:slow` can choose from
 * @returns {string[]} the changed test files, and if delivery has changed, all that CI has for it. `npm test` has none of them.
 */
export function slowTestsFor(changed, runs = runsOf('slow')) {
  const hasDeliveryChanged = changed.some((path) => deliveryFolders.some((folder) => path.startsWith(folder)))
  return runs
    .filter(({ project }) => project === 'main' || project === 'slow')
    .filter((run) => {
      const suite = firstSuiteOf(run)
      if (changed.includes(run.file)) return suite !== 'quick'
      return hasDeliveryChanged && suite === 'ci' && run.file.startsWith('test/webhooks/delivery/')
    })
    .map(({ file }) => file)
}

/**
 * @param {string} commit On main, the default leaves only what isn't committed.
 * @returns {string[]} the paths that differ from the last common ancestor with that commit. A moved file has both of its paths.
 */
export function changedSince(commit = 'main') {
  const [base] = git('merge-base', 'HEAD', commit)
  return [
    ...git('diff', '--name-only', '--no-renames', base),
    ...git('ls-files', '--others', '--exclude-standard'),
  ]
}
