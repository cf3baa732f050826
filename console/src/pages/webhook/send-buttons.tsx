import { Button } from '@mantine/core'
import { useState, type ReactNode } from 'react'
import { client, type Scope, type Webhook } from '../../api.ts'
import { Action } from '../../parts/action.tsx'
import { deliveryCount } from '../../parts/amounts.ts'
import { Dialog } from '../../parts/dialog.tsx'
import { english, recoveryWords } from '../../parts/health-words.ts'
import { recover, undeliveredCount } from '../../parts/recovery.ts'
import { say } from '../../parts/toast.ts'
import { useStandstill } from '../../parts/use-standstill.ts'
import { useMay } from '../../shell/grant.ts'
import { SkipAndResume } from './skip.tsx'

const scopes: Scope[] = ['manage', 'read']

/** Lets a webhook go on: with all that is undelivered or, if it stands still, without the waiting events. */
export function SendButtons({ webhook }: { webhook: Webhook }): ReactNode {
  const { id, state, unread, dead } = webhook
  const standstill = useStandstill({ ...webhook, state: 'active' })
  const may = useMay()
  const [isSkipping, setSkipping] = useState(false)
  const [progress, setProgress] = useState<string>()
  if (standstill !== null) return <p>{standstill}</p>
  const withDead = {
    title: 'Send all undelivered events?',
    body:
      progress ??
      `This includes the events that were given up (${deliveryCount(webhook, 'dead')}), which get a new set of attempts.`,
    confirm: 'Send',
  }
  return (
    <>
      {state === 'paused' ? (
        <Action
          variant="filled"
          scopes={scopes}
          run={() => client.webhooks.resume(id)}
          done="Resumed where it stopped."
        >
          Resume deliveries
        </Action>
      ) : (
        <Action
          variant="filled"
          scopes={scopes}
          run={() =>
            recover(client, webhook, english, setProgress)
              .then(say)
              .finally(() => setProgress(undefined))
          }
          ask={dead > 0 ? withDead : undefined}
        >
          {state === 'disabled' ? recoveryWords.enable : recoveryWords.send + undeliveredCount(webhook)}
        </Action>
      )}
      {dead === 0 && progress}
      {state !== 'active' && unread > 0 && may(...scopes) && (
        <Button variant="default" onClick={() => setSkipping(true)}>
          Skip and resume
        </Button>
      )}
      <Dialog opened={isSkipping} onClose={() => setSkipping(false)} title="Skip the waiting events?">
        <SkipAndResume webhook={webhook} close={() => setSkipping(false)} />
      </Dialog>
    </>
  )
}
