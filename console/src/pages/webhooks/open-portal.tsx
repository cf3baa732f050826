import '@mantine/core/styles/Pill.layer.css'
import '@mantine/core/styles/PillsInput.layer.css'
import { Autocomplete, Button, Checkbox, Group, Stack, TagsInput, TextInput } from '@mantine/core'
import IconExternalLink from '@tabler/icons-react/icons/IconExternalLink'
import { useState } from 'react'
import { client } from '../../api.ts'
import { Snippet } from '../../parts/copy.tsx'
import form from '../../parts/form.module.css'
import { problemText } from '../../parts/states.tsx'
import { useLikelyStream } from '../../parts/use-likely-stream.ts'
import { useStreamNames } from '../../parts/use-stream-names.ts'
import { useOwnTenant } from '../../shell/grant.ts'
import { useAction } from '../../parts/use-action.ts'
import { Dialog } from '../../parts/dialog.tsx'

/** Makes a link to what a customer sees of its webhooks, to open or to send. */
export function OpenPortal({ tenant, stream }: { tenant: string; stream: string | undefined }) {
  const [isOpen, setOpen] = useState(false)
  return (
    <>
      <Button variant="default" onClick={() => setOpen(true)}>
        Open portal
      </Button>
      <Dialog opened={isOpen} onClose={() => setOpen(false)} title={`The portal of ${tenant}`}>
        <Link tenant={tenant} stream={stream} />
      </Dialog>
    </>
  )
}

function Link({ tenant, stream: given }: { tenant: string; stream: string | undefined }) {
  const streams = useStreamNames()
  const [chosen, choose] = useState(given)
  const likely = useLikelyStream(tenant, given === undefined ? streams : [])
  const stream = chosen ?? likely ?? ''
  const [user, setUser] = useState('')
  const [types, setTypes] = useState<string[]>([])
  const [readOnly, setReadOnly] = useState(false)
  const isBound = useOwnTenant() !== null
  const { mutate, isPending, data, error, reset } = useAction({
    mutationFn: (stream: string) =>
      client.createPortalLink({
        tenant,
        stream,
        user: user.trim() || undefined,
        types: types.length > 0 ? types : undefined,
        readOnly,
      }),
  })
  return (
    <Stack gap="md">
      <p>In the portal, your customer manages endpoints, checks deliveries and resends events.</p>
      <Autocomplete
        label="Stream"
        description="Its endpoints deliver the events of one stream"
        data={streams}
        value={stream}
        onChange={(name) => {
          choose(name)
          reset()
        }}
      />
      {!isBound && (
        <TextInput
          label="User"
          description="Who opens the link. The history shows this name, also to the customer"
          placeholder="Kim (u_42)"
          value={user}
          onChange={(event) => {
            setUser(event.currentTarget.value)
            reset()
          }}
        />
      )}
      <TagsInput
        label="Event types"
        description="The portal hides the others, but still delivers them. Empty: all types"
        placeholder="invoice.*"
        splitChars={[',', ' ']}
        value={types}
        onChange={(next) => {
          setTypes(next)
          reset()
        }}
      />
      <Checkbox
        label="Read-only"
        description="Whoever opens the link can look, but not change anything"
        checked={readOnly}
        onChange={(event) => {
          setReadOnly(event.currentTarget.checked)
          reset()
        }}
      />
      {error !== null && (
        <p className={form.problem} role="alert">
          {problemText(error)}
        </p>
      )}
      {data === undefined ? (
        <Group justify="flex-end">
          <Button disabled={stream === ''} loading={isPending} onClick={() => mutate(stream)}>
            Create link
          </Button>
        </Group>
      ) : (
        <>
          <Snippet text={data.url} label="the link" />
          <Group justify="space-between">
            <span className={form.note}>Anyone with the link can use it for an hour.</span>
            <Button
              component="a"
              href={data.url}
              target="_blank"
              rel="noreferrer"
              rightSection={<IconExternalLink size={15} />}
            >
              Open
            </Button>
          </Group>
        </>
      )}
    </Stack>
  )
}
