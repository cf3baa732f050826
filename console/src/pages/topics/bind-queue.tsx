import { Button, TextInput } from '@mantine/core'
import IconPlus from '@tabler/icons-react/icons/IconPlus'
import { useState } from 'react'
import { client } from '../../api.ts'
import { DialogForm } from '../../parts/dialog-form.tsx'
import { useProblems } from '../../parts/use-problems.ts'
import { say } from '../../parts/toast.ts'
import { useMay } from '../../shell/grant.ts'
import { useAction } from '../../parts/use-action.ts'
import { Dialog } from '../../parts/dialog.tsx'

/** Lets a queue have the messages of a topic; either begins with it. */
export function BindQueue() {
  const may = useMay()
  const [open, setOpen] = useState(false)
  if (!may('manage', 'publish')) return null
  return (
    <>
      <Button leftSection={<IconPlus size={15} />} onClick={() => setOpen(true)}>
        Bind a queue
      </Button>
      <Dialog opened={open} onClose={() => setOpen(false)} title="Bind a queue to a topic">
        <BindForm close={() => setOpen(false)} />
      </Dialog>
    </>
  )
}

function BindForm({ close }: { close: () => void }) {
  const { mutate, isPending, error } = useAction({
    mutationFn: async (given: FormData) => {
      const [topic, queue] = ['topic', 'queue'].map((name) => String(given.get(name)).trim()) as [
        string,
        string,
      ]
      await client.topic(topic).bind(queue)
      return `${queue} now receives messages from ${topic}.`
    },
    onSuccess(words) {
      say(words)
      close()
    },
  })
  const problems = useProblems(error, ['topic', 'queue'])
  return (
    <DialogForm label="Bind" submit={mutate} isPending={isPending} problem={problems.rest} close={close}>
      <TextInput
        name="topic"
        label="Topic"
        placeholder="order.created"
        required
        error={problems.at('topic')}
        data-autofocus
      />
      <TextInput name="queue" label="Queue" placeholder="emails" required error={problems.at('queue')} />
    </DialogForm>
  )
}
