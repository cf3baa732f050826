import { Button, Checkbox, Textarea, TextInput } from '@mantine/core'
import { useNavigate } from '@tanstack/react-router'
import IconPlayerPlay from '@tabler/icons-react/icons/IconPlayerPlay'
import { useState, type ReactNode } from 'react'
import { client, type JobDetails } from '../../api.ts'
import { DialogForm } from '../../parts/dialog-form.tsx'
import { formValues } from '../../parts/form-values.ts'
import form from '../../parts/form.module.css'
import { linkToRun } from '../../parts/link-to-run.ts'
import { Notice } from '../../parts/notice.tsx'
import { useProblems } from '../../parts/use-problems.ts'
import { useMay } from '../../shell/grant.ts'
import { unrounded } from '../../parts/unrounded.ts'
import { useAction } from '../../parts/use-action.ts'
import { Dialog } from '../../parts/dialog.tsx'

const descriptions = {
  schema: 'JSON for the job’s schema; empty means null',
  any: 'Any JSON, because this job has no schema; empty means null',
  unknown: 'JSON; empty means null',
}

/** Starts a run by hand, and opens it. */
export function StartRun({ job: { name, input } }: { job: JobDetails }): ReactNode {
  const may = useMay()
  const [isOpen, setOpen] = useState(false)
  if (!may('publish') || input === 'event') return null
  const close = (): void => setOpen(false)
  return (
    <>
      <Button leftSection={<IconPlayerPlay size={15} />} onClick={() => setOpen(true)}>
        Start a run
      </Button>
      <Dialog opened={isOpen} onClose={close} title={`Start a run of ${name}`} size="lg">
        <StartForm job={name} input={input} close={close} />
      </Dialog>
    </>
  )
}

function StartForm(props: { job: string; input: keyof typeof descriptions; close: () => void }): ReactNode {
  const { job, input, close } = props
  const navigate = useNavigate()
  const { mutate, isPending, error } = useAction({
    async mutationFn(given: FormData) {
      const { text, json } = formValues(given)
      const id = await client.job(job).start({
        data: unrounded(json('data'), 'data'),
        key: text('key') || undefined,
        dedupeKey: null,
        tenant: text('tenant') || undefined,
        unchecked: given.has('unchecked'),
      })
      await navigate(linkToRun({ job, id }))
    },
  })
  const problems = useProblems(error, ['data', 'key', 'tenant'])
  return (
    <DialogForm label="Start" submit={mutate} isPending={isPending} problem={problems.rest} close={close}>
      <Textarea
        name="data"
        label="Input"
        description={descriptions[input]}
        autosize
        minRows={5}
        maxRows={16}
        spellCheck={false}
        error={problems.at('data')}
        classNames={{ input: form.code }}
        data-autofocus
      />
      <div className={form.pair}>
        <TextInput name="key" label="Key" error={problems.at('key')} />
        <TextInput name="tenant" label="Tenant" error={problems.at('tenant')} />
      </div>
      {input === 'unknown' && (
        <Notice title="This console can’t check the input" tone="warn">
          <p>
            Only a console that your app serves has the job’s code. If the job has a schema that rejects the
            input, the run fails before its handler is called, and says why.
          </p>
          <Checkbox name="unchecked" label="Start it unchecked" required />
        </Notice>
      )}
    </DialogForm>
  )
}
