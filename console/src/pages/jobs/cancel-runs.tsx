import { Button, Checkbox, TextInput } from '@mantine/core'
import { MillraceError } from 'millrace/errors'
import { useState, type ReactNode } from 'react'
import { client } from '../../api.ts'
import { DialogForm } from '../../parts/dialog-form.tsx'
import { say } from '../../parts/toast.ts'
import { useProblems } from '../../parts/use-problems.ts'
import { useMay } from '../../shell/grant.ts'
import { useAction } from '../../parts/use-action.ts'
import { Dialog } from '../../parts/dialog.tsx'

/** Cancels the unfinished runs of a job that have a key or a tenant. */
export function CancelRuns({ job }: { job: string }): ReactNode {
  const may = useMay()
  const [isOpen, setOpen] = useState(false)
  if (!may('manage')) return null
  return (
    <>
      <Button variant="default" onClick={() => setOpen(true)}>
        Cancel runs
      </Button>
      <Dialog opened={isOpen} onClose={() => setOpen(false)} title="Cancel the runs of a key or a tenant">
        <CancelForm job={job} close={() => setOpen(false)} />
      </Dialog>
    </>
  )
}

function CancelForm({ job, close }: { job: string; close: () => void }): ReactNode {
  const { mutate, isPending, error } = useAction({
    async mutationFn(given: FormData) {
      const [key, tenant] = [String(given.get('key')), String(given.get('tenant')).trim()]
      if (key === '' && tenant === '')
        throw new MillraceError('INVALID_INPUT', 'Enter a key, a tenant, or both.')
      const filter = key === '' ? { tenant } : { key, ...(tenant !== '' && { tenant }) }
      const count = await client.job(job).cancelAll(filter, { calledRuns: given.has('calledRuns') })
      if (count === 0) throw new MillraceError('NOT_FOUND', 'No unfinished run of this job matches.')
      say(count === 1 ? '1 run is cancelled.' : `${count.toLocaleString('en')} runs are cancelled.`)
      close()
    },
  })
  const problems = useProblems(error, ['key', 'tenant'])
  return (
    <DialogForm label="End the runs" submit={mutate} isPending={isPending} problem={problems.rest}>
      <p>
        Every queued, running and waiting run that matches ends, and can’t be continued. What its steps have
        done stays done.
      </p>
      <TextInput
        name="key"
        label="Key"
        description="The key that orders the runs, not a dedupe key"
        error={problems.at('key')}
        data-autofocus
      />
      <TextInput
        name="tenant"
        label="Tenant"
        description="With a key, a run has to have both"
        error={problems.at('tenant')}
      />
      <Checkbox
        name="calledRuns"
        label="Also cancel the runs of their step.call"
        description="At any depth. Those of step.callMany always end"
        defaultChecked
      />
    </DialogForm>
  )
}
