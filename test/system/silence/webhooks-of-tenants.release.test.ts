import { extent } from '../../support/extent.ts'
import { testPairs } from './support/pairs.ts'
import { useStage } from './support/stage.ts'
import { eachStateAlone, webhookScene, webhookStates } from './support/webhook-scenes.ts'

const start = useStage()

for (const states of extent([webhookStates], eachStateAlone)) testPairs(start, webhookScene('acme', states))
