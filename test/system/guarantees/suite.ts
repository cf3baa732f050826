import { describe } from 'vitest'
import type { DrivenPlatform, PlatformOptions } from '../../runtime/edge/support/driven-platform.ts'
import { usePlatform } from '../../runtime/edge/support/use-platform.ts'
import { extent } from '../../support/extent.ts'
import { testOneDelivery } from './one-delivery.ts'
import { testQueues } from './queues.ts'
import { testResend } from './resend.ts'
import { testWebhooks } from './webhooks.ts'
import { testWrongClock } from './wrong-clock.ts'

/** Tests every W and Q guarantee of docs/reference/guarantees.md with each way to run. */
export function describeGuarantees(ways: [name: string, options: PlatformOptions][]): void {
  const startPlatform = usePlatform()
  describe.for(ways)('%s', ([, way]) => {
    // an old and a new deployment overlap
    const deployments = [{}, { MILLRACE_LEASE_MS: '20000', MILLRACE_MAX_DRAINS: '40' }]
    const start = (): Promise<DrivenPlatform> => startPlatform({ ...way, deployments })
    testWebhooks(start)
    testOneDelivery(start)
    testResend(start, extent(3, 30))
    testQueues(start)
    testWrongClock(start)
  })
}
