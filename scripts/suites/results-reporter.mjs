// A reporter for Vitest, which writes the result of each test to the file MILLRACE_TEST_RESULTS, as JSON.
import { writeFileSync } from 'node:fs'
import { relative } from 'node:path'

/**
 * `broken`: a test that didn't finish, or an error that belongs to no test.
 *
 * @typedef {{ name: string, file?: string, state: 'passed' | 'skipped' | 'failed' | 'broken', error?: string }} Result
 * @typedef {import('vitest/node').TestModule} TestModule
 * @typedef {import('vitest').SerializedError} Failure
 */

export default class ResultsReporter {
  /** @param {import('vitest/node').Vitest} vitest */
  onInit(vitest) {
    const minutes = Number(process.env.MILLRACE_TEST_MINUTES)
    if (minutes) setTimeout(() => vitest.cancelCurrentRun('keyboard-input'), minutes * 60_000).unref()
  }

  /**
   * @param {readonly TestModule[]} modules
   * @param {readonly Failure[]} errors
   */
  onTestRunEnd(modules, errors) {
    const unhandled = errors
      .filter((error) => !isOfFailedTest(error, modules))
      .map((error) => resultOf(error.VITEST_TEST_PATH, '(unhandled)', 'broken', error))
    writeFileSync(
      String(process.env.MILLRACE_TEST_RESULTS),
      JSON.stringify([...modules.flatMap(resultsOf), ...unhandled]),
    )
  }
}

/**
 * A test that fails may leave a promise unhandled. That is part of its failure.
 *
 * @param {Failure} error
 * @param {readonly TestModule[]} modules
 */
function isOfFailedTest(error, modules) {
  return modules
    .filter(({ moduleId }) => moduleId === error.VITEST_TEST_PATH)
    .some(({ children }) =>
      [...children.allTests('failed')].some(({ name }) => name === error.VITEST_TEST_NAME),
    )
}

/**
 * @param {TestModule} module
 * @returns {Result[]}
 */
function resultsOf(module) {
  const tests = [...module.children.allTests()]
  if (tests.length === 0 && !module.ok())
    return [resultOf(module.moduleId, '(does not load)', 'failed', module.errors()[0])]
  return tests.map((test) => {
    const { state, errors } = test.result()
    const ofHook = errorAround(test.parent)
    const own = state === 'pending' ? 'broken' : state
    return resultOf(module.moduleId, test.fullName, ofHook ? 'failed' : own, errors?.[0] ?? ofHook)
  })
}

/**
 * A hook that fails, fails each of its tests. Vitest calls them skipped, or passed.
 *
 * @param {TestModule | import('vitest/node').TestSuite} suite
 * @returns {Failure | undefined}
 */
function errorAround(suite) {
  return suite.errors()[0] ?? (suite.type === 'suite' ? errorAround(suite.parent) : undefined)
}

/** @type {(path: string | undefined, title: string, state: Result['state'], error?: Failure) => Result} */
function resultOf(path, title, state, error) {
  const file = path && relative('.', path)
  const name = `${file?.replace(/^test\//, '')} > ${title}`.replaceAll(/\s+/g, ' ')
  return {
    file,
    name,
    state,
    error: error && `${error.name}: ${error.message}`.replaceAll(/\s+/g, ' ').slice(0, 300),
  }
}
