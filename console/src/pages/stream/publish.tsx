import { Button, Textarea, TextInput } from '@mantine/core'
import { useNavigate } from '@tanstack/react-router'
import IconPlus from '@tabler/icons-react/icons/IconPlus'
import { useState } from 'react'
import { client } from '../../api.ts'
import { DialogForm } from '../../parts/dialog-form.tsx'
import form from '../../parts/form.module.css'
import { count } from '../../parts/format.ts'
import { say } from '../../parts/toast.ts'
import { useProblems } from '../../parts/use-problems.ts'
import { useMay, useOwnTenant } from '../../shell/grant.ts'
import { useAction } from '../../parts/use-action.ts'
import { Dialog } from '../../parts/dialog.tsx'
import { useStreamRights } from './stream-rights.ts'

interface Place {
  stream?: string | undefined
  tenant?: string | null
}

/** Publishes an event by hand: to the stream that is given, or to any. */
export function PublishButton(place: Place) {
  const may = useMay()
  const [open, setOpen] = useState(false)
  const { mayPublish } = useStreamRights(place.stream ?? '')
  if (!(place.stream === undefined ? may('publish') : mayPublish)) return null
  return (
    <>
      <Button leftSection={<IconPlus size={15} />} onClick={() => setOpen(true)}>
        Publish event
      </Button>
      <Dialog opened={open} onClose={() => setOpen(false)} title="Publish an event" size="lg">
        <PublishForm {...place} close={() => setOpen(false)} />
      </Dialog>
    </>
  )
}

function PublishForm({ stream, tenant, close }: Place & { close: () => void }) {
  const may = useMay()
  const ownTenant = useOwnTenant()
  const navigate = useNavigate()
  const { mutate, isPending, error } = useAction({
    mutationFn: async (given: FormData) => {
      const text = (name: string): string => String(given.get(name) ?? '').trim()
      const to = stream ?? text('stream')
      const event = {
        ...{ type: text('type'), dataText: text('data') },
        ...{ key: text('key') || null, tenant: text('tenant') || null },
      }
      return { to, ...(await client.stream(to).publish(event)) }
    },
    onSuccess({ to, offset }) {
      say(`Published at offset ${count(offset)}.`)
      close()
      if (stream === undefined && ownTenant === null && may('read'))
        void navigate({ to: '/streams/$stream', params: { stream: to } })
    },
  })
  const problems = useProblems(error, ['stream', 'type', 'key', 'tenant', 'data'])
  return (
    <DialogForm label="Publish" submit={mutate} isPending={isPending} problem={problems.rest} close={close}>
      {stream === undefined && (
        <TextInput
          name="stream"
          label="Stream"
          description="Created with its first event"
          required
          error={problems.at('stream')}
          data-autofocus
        />
      )}
      <TextInput
        name="type"
        label="Type"
        placeholder="order.created"
        required
        error={problems.at('type')}
        data-autofocus
      />
      <div className={form.pair}>
        <TextInput
          name="key"
          label="Key"
          description="Events with the same key arrive in order"
          placeholder="order-1"
          error={problems.at('key')}
        />
        <TextInput
          name="tenant"
          label="Tenant"
          description="The customer it belongs to"
          defaultValue={ownTenant ?? tenant ?? ''}
          readOnly={ownTenant !== null}
          error={problems.at('tenant')}
        />
      </div>
      <Textarea
        name="data"
        label="Data"
        description="Any JSON, kept byte for byte"
        defaultValue={'{\n  "total": 42\n}'}
        autosize
        minRows={5}
        maxRows={16}
        required
        error={problems.at('data')}
        styles={{ input: { fontFamily: 'var(--mono)', fontSize: 12.5 } }}
      />
    </DialogForm>
  )
}
