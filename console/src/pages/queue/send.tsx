import { Button, Textarea, TextInput } from '@mantine/core'
import IconPlus from '@tabler/icons-react/icons/IconPlus'
import { useState } from 'react'
import { client } from '../../api.ts'
import { DialogForm } from '../../parts/dialog-form.tsx'
import form from '../../parts/form.module.css'
import { useProblems } from '../../parts/use-problems.ts'
import { say } from '../../parts/toast.ts'
import { useMay } from '../../shell/grant.ts'
import { useAction } from '../../parts/use-action.ts'
import { Dialog } from '../../parts/dialog.tsx'

/** Sends a message by hand. */
export function SendButton({ queue }: { queue: string }) {
  const may = useMay()
  const [open, setOpen] = useState(false)
  if (!may('publish')) return null
  return (
    <>
      <Button leftSection={<IconPlus size={15} />} onClick={() => setOpen(true)}>
        Send message
      </Button>
      <Dialog opened={open} onClose={() => setOpen(false)} title={`Send a message to ${queue}`} size="lg">
        <SendForm queue={queue} close={() => setOpen(false)} />
      </Dialog>
    </>
  )
}

function SendForm({ queue, close }: { queue: string; close: () => void }) {
  const { mutate, isPending, error } = useAction({
    mutationFn: (given: FormData) => {
      const text = (name: string): string => String(given.get(name) ?? '').trim()
      const seconds = text('seconds')
      return client.queue(queue).send({
        dataText: text('data'),
        type: text('type') || null,
        key: text('key') || null,
        ...(seconds === '' ? {} : { delayMs: Math.round(Number(seconds) * 1000) }),
      })
    },
    onSuccess({ id }) {
      say(`Sent as message ${id}.`)
      close()
    },
  })
  const problems = useProblems(error, ['data', 'type', 'key', 'delayMs'])
  return (
    <DialogForm label="Send" submit={mutate} isPending={isPending} problem={problems.rest} close={close}>
      <Textarea
        name="data"
        label="Data"
        description="Any JSON"
        defaultValue="{}"
        autosize
        minRows={4}
        maxRows={16}
        required
        error={problems.at('data')}
        classNames={{ input: form.code }}
        data-autofocus
      />
      <div className={form.pair}>
        <TextInput name="type" label="Type" error={problems.at('type')} />
        <TextInput name="key" label="Key" error={problems.at('key')} />
        <TextInput
          name="seconds"
          label="Delay in seconds"
          inputMode="decimal"
          pattern="\d*\.?\d*"
          error={problems.at('delayMs')}
        />
      </div>
    </DialogForm>
  )
}
