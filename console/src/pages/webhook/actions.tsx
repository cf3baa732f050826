import '@mantine/core/styles/Menu.layer.css'
import { Button, Checkbox, Group, Menu, Stack } from '@mantine/core'
import { useNavigate } from '@tanstack/react-router'
import IconChevronDown from '@tabler/icons-react/icons/IconChevronDown'
import { useState } from 'react'
import { client, type Webhook } from '../../api.ts'
import { Action } from '../../parts/action.tsx'
import { deliveryCount } from '../../parts/amounts.ts'
import form from '../../parts/form.module.css'
import { fullTime } from '../../parts/format.ts'
import { NewSecret } from '../../parts/new-secret.tsx'
import { ShownOnce } from '../../parts/shown-once.tsx'
import { problemText } from '../../parts/states.tsx'
import { say } from '../../parts/toast.ts'
import { unlessMissing } from '../../parts/unless-missing.ts'
import { useStandstill } from '../../parts/use-standstill.ts'
import { useWaiting } from '../../parts/use-waiting.ts'
import { hasOwnFormat, isChat } from '../../parts/webhook-formats.ts'
import { useMay } from '../../shell/grant.ts'
import { Replay } from './replay.tsx'
import { SkipEvents } from './skip.tsx'
import { TestButton } from './test-button.tsx'
import { useAction } from '../../parts/use-action.ts'
import { Dialog } from '../../parts/dialog.tsx'

/** Everything that can be done with a webhook. */
export function WebhookActions({ webhook }: { webhook: Webhook }) {
  const { id, state, suspended } = webhook
  const afterResuming = useStandstill({ ...webhook, state: 'active' })
  const may = useMay()
  const [open, setOpen] = useState<'replay' | 'skip' | 'secret' | 'delete'>()
  const close = (): void => setOpen(undefined)
  if (!may('manage')) return null
  return (
    <>
      {!suspended && <TestButton webhook={webhook} />}
      {state === 'active' ? (
        <Action
          run={() => client.webhooks.pause(id)}
          done="Paused. Events wait, as long as the stream keeps them."
        >
          Pause
        </Action>
      ) : (
        <Action
          run={() => client.webhooks.resume(id)}
          done={afterResuming ?? 'Resumed where it stopped.'}
          scopes={['manage', 'read']}
        >
          Resume
        </Action>
      )}
      <Menu position="bottom-end">
        <Menu.Target>
          <Button variant="default" rightSection={<IconChevronDown size={14} />}>
            More
          </Button>
        </Menu.Target>
        <Menu.Dropdown>
          {may('read') && (
            <>
              <Menu.Item onClick={() => setOpen('replay')}>Send again…</Menu.Item>
              <Menu.Item onClick={() => setOpen('skip')}>Skip events…</Menu.Item>
              {!isChat(webhook) && <Menu.Item onClick={() => setOpen('secret')}>Rotate secret…</Menu.Item>}
            </>
          )}
          <Menu.Item color="var(--bad)" onClick={() => setOpen('delete')}>
            Delete…
          </Menu.Item>
        </Menu.Dropdown>
      </Menu>
      <Dialog opened={open === 'replay'} onClose={close} title="Send events again">
        <Replay webhook={webhook} close={close} />
      </Dialog>
      <Dialog opened={open === 'skip'} onClose={close} title="Skip waiting events">
        <SkipEvents webhook={webhook} close={close} />
      </Dialog>
      {open === 'secret' && <Rotation id={id} isOwn={hasOwnFormat(webhook)} close={close} />}
      <Dialog opened={open === 'delete'} onClose={close} title="Delete this webhook?">
        <Remove webhook={webhook} close={close} />
      </Dialog>
    </>
  )
}

function Rotation({ id, isOwn, close }: { id: string; isOwn: boolean; close: () => void }) {
  const [endsOld, setEndsOld] = useState(false)
  const { mutate, isPending, data, error } = useAction({
    mutationFn: () => client.webhooks.rotateSecret(id, endsOld ? { overlapMs: 0 } : {}),
  })
  if (data !== undefined) {
    return (
      <ShownOnce title="The secret is rotated" close={close}>
        <NewSecret made={data} isKeyKept>
          {endsOld
            ? 'The old one no longer signs.'
            : `${isOwn ? 'The format also gets the old one' : 'The old one also signs'} until ${fullTime(new Date(data.overlapUntil))}.`}
        </NewSecret>
        {data.warning !== undefined && (
          <p className={form.problem} role="alert">
            {data.warning}
          </p>
        )}
      </ShownOnce>
    )
  }
  return (
    <Dialog opened onClose={close} title="Rotate secret">
      <Stack gap="md">
        <p>
          This creates a new secret.{' '}
          {isOwn ? (
            <>
              For 24 hours, the format gets both in <code>secrets</code>. If it signs with <code>secret</code>
              , it switches to the new one at once.
            </>
          ) : (
            'For 24 hours, requests are signed with both, so that receivers can switch.'
          )}
        </p>
        <Checkbox
          label="End the old secret now instead"
          description="An overlap of 0, for a secret that has leaked, or whose encryption key is lost"
          checked={endsOld}
          disabled={isPending}
          onChange={(event) => setEndsOld(event.currentTarget.checked)}
        />
        {error !== null && <p role="alert">{problemText(error)}</p>}
        <Group justify="flex-end">
          <Button loading={isPending} onClick={() => mutate()}>
            Create new secret
          </Button>
        </Group>
      </Stack>
    </Dialog>
  )
}

function Remove({ webhook, close }: { webhook: Webhook; close: () => void }) {
  const waiting = useWaiting(client, webhook)
  const navigate = useNavigate()
  const { mutate, isPending, error } = useAction({
    mutationFn: () => unlessMissing(client.webhooks.delete(webhook.id)),
    onSuccess() {
      say('Deleted.')
      void navigate({ to: '/webhooks' })
    },
  })
  return (
    <Stack gap="md">
      {webhook.unread + webhook.dead > 0 && (
        <p>
          <b>
            Waiting events: {waiting}. Given up: {deliveryCount(webhook, 'dead')}.
          </b>{' '}
          These will never be sent to this webhook.
        </p>
      )}
      <p>
        This also deletes its log, and its list of events that were given up. The events stay in the stream.
      </p>
      {error !== null && <p role="alert">{problemText(error)}</p>}
      <Group justify="flex-end" gap="xs">
        <Button variant="default" onClick={close} disabled={isPending}>
          Cancel
        </Button>
        <Button color="red" loading={isPending} disabled={waiting === '…'} onClick={() => mutate()}>
          Delete
        </Button>
      </Group>
    </Stack>
  )
}
