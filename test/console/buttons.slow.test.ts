import { describe, it } from 'vitest'
import { hasBrowser, timeout } from './support/browser.ts'
import { useConsole, type TestConsole } from './support/console.ts'
import { expectTruth } from './support/delivery-buttons.ts'

// buttons.release.test.ts has every button in every state
describe.skipIf(!hasBrowser)('the button that recovers an endpoint', { timeout }, () => {
  let site: TestConsole
  useConsole((started) => (site = started))

  it.for([
    ['portal', 'dead letters', 'send all after a test'],
    ['console', 'disabled', 'send all'],
  ] as const)('%s, %s: "%s" says what the endpoint gets', ([place, state, name]) =>
    expectTruth(site, place, state, name),
  )
})
