import { extent } from '../../support/extent.ts'
import { testPairs } from './support/pairs.ts'
import { useStage } from './support/stage.ts'
import { webhookScene, webhookStates } from './support/webhook-scenes.ts'

const start = useStage()

for (const tenant of [undefined, 'acme'])
  testPairs(start, webhookScene(tenant, webhookStates, 'legacy'), extent(29, 1))
